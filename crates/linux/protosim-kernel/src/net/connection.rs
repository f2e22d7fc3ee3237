//! One end of a TCP connection, as a state machine without I/O.
//!
//! It has the timers and the errors of Linux with its default settings, but no congestion control.
//!
//! The socket layer feeds in writes, reads, segments and timeouts. After each, it calls
//! [`Connection::transmit`], and sends what is in the outbox.
//!
//! Instead of wrapping sequence numbers, each direction counts *offsets* from zero, and its FIN
//! takes one more. The initial sequence numbers (*tags*) serve only to tell connections apart.
//!
//! All times are nanoseconds of the monotonic clock, and the submodule `timers` handles the
//! timeouts. A segment's *urgency* has no counterpart in real TCP: it says whether the sender would
//! suffer from a late acknowledgement, so that the others can be delayed to save events.

mod status;
mod timers;
mod urgent;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use super::options::{Options, SO_RCVBUF, SO_SNDBUF, TCP_NODELAY};
use super::packet::{Control, Segment, Urgency};
use super::socket::{Common, Shutdown, copy_out};
use crate::abi::*;
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::random::Seed;

pub use status::ConnectionStatus;
pub(super) use timers::TIME_WAIT_LENGTH;
pub use timers::{SlowTimer, SlowTimerKind};

/// The largest TCP payload of an IPv4 packet. With segmentation offload, Linux sends as much.
const SEGMENT_MAX: usize = 65_483;
/// The largest TCP payload of an Ethernet frame. Nagle's algorithm counts in these.
const FRAME_MAX: usize = 1448;
// The sizes between which buffers grow, unless a program sets its own.
const INITIAL_SEND_BUFFER: u64 = 87_040;
const INITIAL_LOOPBACK_SEND_BUFFER: u64 = 2_626_560;
pub(super) const INITIAL_RECEIVE_BUFFER: u64 = 128 << 10;
const BUFFER_MAX: u64 = 4 << 20;

/// The timeout of a delayed acknowledgement.
const ACK_DELAY: Nanos = 40 * MILLISECOND;
/// How long a gap may last before the receiver reports a loss.
const REORDERING: Nanos = 10 * MILLISECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    SynSent,
    SynReceived,
    /// At least one direction is open. This includes the states `FIN_WAIT`, `CLOSE_WAIT` and
    /// `LAST_ACK`.
    Established,
    TimeWait,
    Closed,
}

/// The timer that retransmits a segment, or probes a zero window.
#[derive(Clone, Copy, Debug)]
struct Retry {
    /// When the wait for an acknowledgement began.
    since: Nanos,
    /// When the timer fires next.
    at: Nanos,
    /// How often the timer has fired.
    count: u32,
}

/// A round-trip measurement, which ends when the offset `end` is acknowledged.
#[derive(Clone, Copy, Debug)]
struct RttSample {
    end: u64,
    sent_at: Nanos,
}

/// The keepalive or zero-window probes since the peer was last heard.
#[derive(Clone, Copy, Debug, Default)]
struct Probes {
    unanswered: u32,
    last_at: Nanos,
}

#[derive(Clone, Debug, Default)]
struct Sender {
    /// The bytes from `acknowledged` on.
    bytes: VecDeque<u8>,
    /// `SND.UNA` of RFC 9293.
    acknowledged: u64,
    /// `SND.NXT`.
    sent: u64,
    /// Where the window of the peer ends.
    limit: u64,
    /// Where the stream ends, once the program has said so.
    end: Option<u64>,
    /// `SND.UP`: the offset after the latest urgent byte, or zero.
    urgent_end: u64,
    /// The end of the last segment that did not fill its frames.
    small_end: u64,
    /// `sent` at the last retransmission. An acknowledgement below it shows a further loss (RFC
    /// 6582).
    recovery_end: u64,
    sample: Option<RttSample>,
    /// The smoothed round-trip time.
    round_trip: Option<Nanos>,
    retry: Option<Retry>,
    /// When the program last wrote data.
    written_at: Option<Nanos>,
}

#[derive(Clone, Debug, Default)]
struct Receiver {
    /// The bytes that the program has not read yet.
    bytes: VecDeque<u8>,
    /// `RCV.NXT` of RFC 9293.
    received: u64,
    /// Segments after a gap, by offset.
    out_of_order: BTreeMap<u64, Vec<u8>>,
    /// The offset of the peer's FIN.
    end: Option<u64>,
    mark: Option<urgent::Mark>,
    /// The end of the advertised window.
    limit: u64,
    /// When an acknowledgement is due.
    ack_at: Option<Nanos>,
    /// The highest urgency among the unacknowledged segments.
    urgency: Urgency,
    /// When new data last arrived.
    data_at: Option<Nanos>,
    /// Whether the program answers so fast that Linux holds acknowledgements back for the answer.
    is_interactive: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub(super) state: State,
    pub(super) peer: SocketAddr,
    pub(super) own_tag: u32,
    /// Zero until the peer's SYN has arrived.
    peer_tag: u32,
    /// Whether the peer is on the same machine.
    is_local: bool,
    /// Whether this end has sent the first SYN.
    pub(super) is_outgoing: bool,
    opened_at: Nanos,
    sender: Sender,
    receiver: Receiver,
    /// When the last segment arrived.
    heard_at: Nanos,
    probes: Probes,
    /// When the socket was closed.
    pub(super) orphaned_at: Option<Nanos>,
    /// The segments to send.
    pub(super) outbox: Vec<Segment>,
}

impl Connection {
    pub(super) fn queued_bytes(&self) -> usize {
        self.sender.bytes.len() + self.receiver.bytes.len()
    }

    /// Sends a SYN, or the answer to `syn`.
    pub(super) fn open(
        peer: SocketAddr,
        is_local: bool,
        tag: u32,
        syn: Option<&Segment>,
        options: &Options,
        now: Nanos,
    ) -> Self {
        let retry = Some(Retry { since: now, at: now + SECOND, count: 0 });
        let mut connection = Self {
            state: if syn.is_some() { State::SynReceived } else { State::SynSent },
            peer,
            own_tag: tag,
            peer_tag: syn.map_or(0, Segment::sender_tag),
            is_local,
            is_outgoing: syn.is_none(),
            opened_at: now,
            sender: Sender {
                retry,
                sample: Some(RttSample { end: 0, sent_at: now }),
                ..Sender::default()
            },
            receiver: Receiver::default(),
            heard_at: now,
            probes: Probes::default(),
            orphaned_at: None,
            outbox: Vec::new(),
        };
        connection.retransmit(options);
        connection
    }

    pub(super) const fn is_opening(&self) -> bool {
        matches!(self.state, State::SynSent | State::SynReceived)
    }

    pub(super) const fn is_over(&self) -> bool {
        matches!(self.state, State::TimeWait | State::Closed)
    }

    /// Whether everything that the peer will ever send has arrived.
    pub(super) fn has_peer_ended(&self) -> bool {
        self.receiver.end.is_some_and(|end| self.receiver.received > end)
    }

    /// Whether the peer has acknowledged the end of the stream.
    pub(super) fn has_ended(&self) -> bool {
        self.sender.end.is_some_and(|end| self.sender.acknowledged > end)
    }

    pub(super) fn unread(&self) -> usize {
        self.receiver.bytes.len()
    }

    pub(super) fn unacknowledged(&self) -> usize {
        self.sender.bytes.len()
    }

    pub(super) fn round_trip(&self) -> Nanos {
        self.sender.round_trip.unwrap_or(0)
    }

    pub(super) const fn segment_size(&self) -> usize {
        if self.is_local { SEGMENT_MAX } else { FRAME_MAX }
    }

    /// Unless a program sets the size, Linux raises it with the congestion window.
    pub(super) fn send_buffer(&self, options: &Options) -> usize {
        let initial =
            if self.is_local { INITIAL_LOOPBACK_SEND_BUFFER } else { INITIAL_SEND_BUFFER };
        let tuned = (initial + 5 * self.sender.acknowledged).min(BUFFER_MAX);
        options.chosen(SO_SNDBUF).map_or(tuned as usize, |size| size as usize)
    }

    /// Half of a size that a program has set is for bookkeeping. Otherwise, it grows with reading.
    fn receive_buffer(&self, options: &Options) -> u64 {
        let read = self.receiver.received - self.unread() as u64;
        let tuned = (INITIAL_RECEIVE_BUFFER + read / 4).min(BUFFER_MAX);
        options.chosen(SO_RCVBUF).map_or(tuned, |size| u64::from(size) / 2)
    }

    /// Linux wakes a writer when a third of the buffer is free.
    pub(super) fn is_writable(&self, options: &Options) -> bool {
        3 * self.unacknowledged() <= 2 * self.send_buffer(options)
    }

    /// The window to advertise: the free buffer space, but never less than was advertised before.
    fn window(&self, options: &Options) -> u64 {
        let promised = self.receiver.limit.saturating_sub(self.receiver.received);
        self.receive_buffer(options).saturating_sub(self.unread() as u64).max(promised)
    }

    /// Queues as many bytes as fit, and returns their number.
    pub(super) fn write(&mut self, bytes: &[u8], options: &Options, now: Nanos) -> usize {
        let room = self.send_buffer(options).saturating_sub(self.unacknowledged());
        let count = bytes.len().min(room);
        self.sender.bytes.extend(&bytes[..count]);
        if count > 0 {
            self.sender.written_at = Some(now);
        }
        if self.receiver.data_at.is_some_and(|at| now < at + ACK_DELAY) {
            self.receiver.is_interactive = true;
        }
        count
    }

    /// `TCP_QUICKACK`.
    pub(super) fn acknowledge_quickly(&mut self, now: Nanos) {
        self.receiver.is_interactive = false;
        if self.receiver.urgency != Urgency::None {
            self.receiver.ack_at = Some(now);
        }
    }

    /// Copies unread bytes, after the first `skipped`. A read that starts before the mark of urgent
    /// data stops there.
    pub(super) fn peek(&self, skipped: usize, size: usize) -> Vec<u8> {
        let size = match self.bytes_before_mark() {
            None | Some(0) => size,
            Some(distance) => size.min(distance),
        };
        copy_out(&self.receiver.bytes, skipped, size)
    }

    /// Drops bytes that have been read, and tells the peer if that doubles a small window.
    pub(super) fn consume(&mut self, count: usize, options: &Options, now: Nanos) {
        self.receiver.bytes.drain(..count);
        self.forget_passed_mark();
        let advertised = self.receiver.limit.saturating_sub(self.receiver.received);
        let worthwhile = (self.receive_buffer(options) / 2).max(2 * advertised);
        if self.receiver.end.is_none() && self.window(options) >= worthwhile {
            self.receiver.ack_at = Some(now);
        }
    }

    /// Ends the stream after the queued bytes.
    pub(super) fn finish(&mut self) {
        self.sender.end.get_or_insert(self.sender.acknowledged + self.sender.bytes.len() as u64);
    }

    /// Ends the connection without notifying the peer.
    pub(super) fn fail(&mut self, common: &mut Common, error: Errno) {
        common.error = Some(error);
        common.shut(Shutdown::BOTH);
        self.state = State::Closed;
        self.sender.bytes.clear();
    }

    /// Ends the connection with a reset.
    pub(super) fn abort(&mut self, common: &mut Common, error: Errno) {
        if self.state == State::Established {
            self.send_control(Control::Reset, &common.options);
        }
        self.fail(common, error);
    }

    /// Sends a segment without data.
    pub(super) fn send_control(&mut self, control: Control, options: &Options) {
        let segment = self.header(control, options);
        let urgent_pointer = self.urgent_pointer(segment.offset);
        self.outbox.push(Segment { urgent_pointer, ..segment });
    }

    /// Starts an outgoing segment. Each one acknowledges all that has arrived, and so cancels the
    /// delayed acknowledgement.
    fn header(&mut self, control: Control, options: &Options) -> Segment {
        let window = self.window(options);
        let acknowledged = self.receiver.received;
        self.receiver.limit = acknowledged + window;
        if self.receiver.out_of_order.is_empty() {
            self.receiver.urgency = Urgency::None;
        }

        self.receiver.ack_at = None;
        let tags = (self.own_tag, self.peer_tag);
        let offset = self.sender.sent;
        let window = window as u32;
        Segment { control, tags, offset, acknowledged, window, ..Segment::default() }
    }

    /// Sends bytes of the queue, with the end if it follows them. Returns the next offset.
    fn emit(&mut self, offset: u64, count: usize, urgency: Urgency, options: &Options) -> u64 {
        let data =
            copy_out(&self.sender.bytes, (offset - self.sender.acknowledged) as usize, count);
        let next = offset + data.len() as u64;
        let is_last = self.sender.end == Some(next);
        let header = self.header(if is_last { Control::Fin } else { Control::Ack }, options);
        let urgent_pointer = self.urgent_pointer(offset);
        self.outbox.push(Segment { offset, urgency, urgent_pointer, data, ..header });
        next + u64::from(is_last)
    }

    /// Sends the oldest unacknowledged segment again.
    fn retransmit(&mut self, options: &Options) {
        match self.state {
            State::SynSent => self.send_control(Control::Syn, options),
            State::SynReceived => self.send_control(Control::SynAck, options),
            State::Established => {
                let Sender { acknowledged, sent, .. } = self.sender;
                let count = SEGMENT_MAX.min((sent - acknowledged) as usize);
                let next = self.emit(acknowledged, count, Urgency::Stalled, options);
                self.sender.sent = sent.max(next);
                self.sender.recovery_end = self.sender.sent;
            }
            State::TimeWait | State::Closed => {}
        }
    }

    fn unsent(&self) -> usize {
        let queued = self.sender.acknowledged + self.sender.bytes.len() as u64;
        queued.saturating_sub(self.sender.sent) as usize
    }

    /// How many of `count` bytes the next packet has. On a real network a reader can see a long
    /// message in parts, so one packet in four ends after some of its frames.
    fn split_length(count: usize, seed: Seed, offset: u64) -> usize {
        let frames = count.div_ceil(FRAME_MAX) as u64;
        if frames < 2 || seed.below(4, "split", &[offset]) > 0 {
            return count;
        }
        FRAME_MAX * (1 + seed.below(frames - 1, "frames", &[offset]) as usize)
    }

    /// Sends all that the window and Nagle's algorithm allow, and an acknowledgement that is due.
    pub(super) fn transmit(&mut self, options: &Options, now: Nanos) {
        while self.state == State::Established {
            let unsent = self.unsent();
            let frame = self.segment_size();
            let Sender { acknowledged, sent, limit, end, small_end, .. } = self.sender;
            let mut count = unsent.min(limit.saturating_sub(sent) as usize).min(SEGMENT_MAX);

            // Nagle's algorithm: hold back a partial frame while an earlier one is unacknowledged.
            // Unacknowledged urgent data suspends it.
            let uses_nagle = !options.is_on(TCP_NODELAY) && end.is_none();
            let is_urgent = self.sender.urgent_end > acknowledged;
            if uses_nagle && !is_urgent && count == unsent && small_end > acknowledged {
                count -= count % frame;
            }
            if !self.is_local {
                count = Self::split_length(count, Seed(now), sent);
            }

            // An empty segment is worth sending only as a FIN.
            if count == 0 && end != Some(sent) {
                break;
            }

            // Tell the receiver whether a delayed acknowledgement would hold up this sender.
            let is_stalled = sent + count as u64 >= limit || !self.is_writable(options);
            let urgency = if is_stalled || (uses_nagle && count >= 2 * frame) {
                Urgency::Stalled
            } else if uses_nagle {
                Urgency::Nagle
            } else {
                Urgency::None
            };

            self.sender.sent = self.emit(sent, count, urgency, options);
            if count == unsent && !count.is_multiple_of(frame) {
                self.sender.small_end = self.sender.sent;
            }

            self.sender.sample.get_or_insert(RttSample { end: self.sender.sent, sent_at: now });
            // If nothing was in flight, a running timer was probing a zero window, and must start
            // over.
            if sent == acknowledged {
                self.sender.retry = None;
            }
        }

        let is_waiting = self.sender.sent > self.sender.acknowledged || self.unsent() > 0;
        if self.state == State::Established && is_waiting && self.sender.retry.is_none() {
            self.sender.retry = Some(Retry { since: now, at: now + self.timeout(0), count: 0 });
        }
        if self.state != State::Closed && self.receiver.ack_at.is_some_and(|at| at <= now) {
            let has_gap = !self.receiver.out_of_order.is_empty();
            self.send_control(if has_gap { Control::Gap } else { Control::Ack }, options);
        }
    }

    /// Whether a segment for this pair of addresses belongs to this connection.
    pub(super) fn owns(&self, segment: &Segment) -> bool {
        match (self.state, segment.control) {
            // A socket that connects to its own address receives its own SYN.
            (State::SynSent, Control::Syn) => segment.sender_tag() == self.own_tag,
            (State::SynSent, Control::SynAck) | (_, Control::Reset) => {
                segment.receiver_tag() == self.own_tag
            }
            (State::SynSent, _) => false,
            (_, Control::Syn) => segment.sender_tag() == self.peer_tag,
            _ => segment.tags == (self.peer_tag, self.own_tag),
        }
    }

    /// Handles a segment that the connection [owns](Self::owns).
    pub(super) fn arrive(&mut self, segment: Segment, common: &mut Common, now: Nanos) {
        match (self.state, segment.control) {
            (State::SynSent, Control::Reset) => return self.fail(common, Errno::ECONNREFUSED),
            (State::TimeWait, Control::Reset) => {
                self.state = State::Closed;
                return;
            }
            (_, Control::Reset) => {
                let is_close_wait = self.has_peer_ended() && self.sender.end.is_none();
                let error = if is_close_wait { Errno::EPIPE } else { Errno::ECONNRESET };
                return self.fail(common, error);
            }
            // The peer has not received the SYN-ACK.
            (State::SynReceived, Control::Syn) => return self.retransmit(&common.options),
            (State::SynSent | State::SynReceived, _) => {
                self.peer_tag = segment.sender_tag();
                self.state = State::Established;
                self.sender.retry = None;
                common.wake();
            }
            _ => {}
        }

        self.heard_at = now;
        self.probes = Probes::default();
        if matches!(segment.control, Control::Syn | Control::SynAck | Control::Probe) {
            self.receiver.ack_at = Some(now);
        }

        self.process_ack(&segment, common, now);
        self.process_urgent(&segment, common);
        if segment.control == Control::Fin || !segment.data.is_empty() {
            self.take_data(segment, common, now);
        }
    }

    /// Applies the acknowledgement and the window of an incoming segment.
    fn process_ack(&mut self, segment: &Segment, common: &mut Common, now: Nanos) {
        let was_writable = self.is_writable(&common.options);
        let sender = &mut self.sender;
        sender.limit = sender.limit.max(segment.acknowledged + u64::from(segment.window));
        if let Some(sample) = sender.sample.take_if(|sample| sample.end <= segment.acknowledged) {
            // RFC 6298 gives a new measurement a weight of 1/8.
            let measured = now - sample.sent_at;
            let smoothed = sender.round_trip.map_or(measured, |old| (7 * old + measured) / 8);
            sender.round_trip = Some(smoothed);
        }

        let newly_acked = segment.acknowledged.saturating_sub(sender.acknowledged);
        sender.bytes.drain(..sender.bytes.len().min(newly_acked as usize));
        sender.acknowledged += newly_acked;
        if newly_acked > 0 {
            sender.retry = None;
        }

        // Fast retransmit: first when the peer reports a gap, and then for each partial
        // acknowledgement.
        let is_recovering = sender.acknowledged < sender.recovery_end;
        let shows_gap = segment.control == Control::Gap
            && segment.acknowledged == sender.acknowledged
            && sender.acknowledged < sender.sent;
        let shows_loss = if is_recovering { newly_acked > 0 } else { shows_gap };
        if shows_loss {
            // Karn's algorithm: a retransmitted segment gives no valid measurement.
            self.sender.sample = None;
            self.retransmit(&common.options);
        }

        if !was_writable && self.is_writable(&common.options) {
            common.write_edges += 1;
        }
        if newly_acked > 0 && self.has_ended() {
            common.wake();
            if self.has_peer_ended() {
                self.state = State::Closed;
            }
        }
    }

    /// Adds the data and the FIN of an incoming segment, and schedules their acknowledgement.
    fn take_data(&mut self, segment: Segment, common: &mut Common, now: Nanos) {
        let Segment { control, offset, urgency, data, .. } = segment;
        let end = offset + data.len() as u64;
        let before = self.receiver.received;

        // New data for a closed socket would never be read, so the peer gets a reset.
        if end > before && !data.is_empty() && common.shutdown == Shutdown::BOTH {
            return self.abort(common, Errno::ECONNRESET);
        }

        let receiver = &mut self.receiver;
        receiver.urgency = receiver.urgency.max(urgency);
        if control == Control::Fin {
            receiver.end = Some(end);
        }

        // Every segment passes through the reassembly queue, which also trims duplicate bytes.
        if receiver.out_of_order.get(&offset).is_none_or(|known| known.len() < data.len()) {
            receiver.out_of_order.insert(offset, data);
        }

        while let Some(entry) = receiver.out_of_order.first_entry()
            && let Some(known) = receiver.received.checked_sub(*entry.key())
        {
            let data = entry.remove();
            let new = data.get(known as usize..).unwrap_or_default();
            receiver.bytes.extend(new);
            receiver.received += new.len() as u64;
        }

        if receiver.received > before {
            receiver.data_at = Some(now);
            common.read_edges += 1;
        }

        let at = match receiver.urgency {
            _ if !receiver.out_of_order.is_empty() => now + REORDERING,
            Urgency::None if !self.is_local => now + ACK_DELAY,
            Urgency::Nagle if receiver.is_interactive => now + ACK_DELAY,
            Urgency::None | Urgency::Nagle | Urgency::Stalled => now,
        };
        receiver.ack_at = Some(receiver.ack_at.map_or(at, |earlier| earlier.min(at)));

        // The FIN takes effect once all data before it has arrived.
        if receiver.end == Some(receiver.received) {
            receiver.received += 1;
            common.shut(Shutdown::READ);
            if self.sender.end.is_some() {
                self.receiver.ack_at = Some(now);
            }
            if self.has_ended() && self.state == State::Established {
                self.state = State::TimeWait;
            }
        }
    }
}
