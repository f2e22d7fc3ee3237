//! One end of a TCP connection, as a state machine without I/O.
//!
//! It has the timers and the errors of Linux with its default settings, but no congestion control.

mod timers;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use super::options::{Options, SO_RCVBUF, SO_SNDBUF, TCP_NODELAY};
use super::packet::{Control, Segment, Urgency};
use super::socket::{Common, Shutdown, copy_out};
use crate::abi::*;
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::random::Seed;

pub(super) use timers::LINGERING;

/// The most data in one packet of IPv4. With segmentation offload, Linux sends as much.
const SEGMENT_MAX: usize = 65_483;
/// The most data in one frame of Ethernet. Nagle's algorithm counts in these.
const FRAME_MAX: usize = 1448;
const BUFFER_MAX: u64 = 4 << 20;

const ACK_DELAY: Nanos = 40 * MILLISECOND;
/// How long a gap may last before the receiver reports a loss.
const REORDERING: Nanos = 10 * MILLISECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    SynSent,
    SynReceived,
    /// At least one direction has not ended.
    Established,
    TimeWait,
    Closed,
}

/// The timer that repeats a segment, or probes a closed window.
#[derive(Clone, Copy, Debug)]
struct Retry {
    since: Nanos,
    at: Nanos,
    count: u32,
}

#[derive(Clone, Debug, Default)]
struct Sender {
    /// The bytes from `acknowledged` on.
    bytes: VecDeque<u8>,
    acknowledged: u64,
    sent: u64,
    /// Where the window of the peer ends.
    limit: u64,
    /// Where the stream ends, once the program has said so.
    end: Option<u64>,
    /// The end of the last segment that did not fill its frames.
    small_end: u64,
    /// What had been sent at the last loss. Until then, each acknowledgement shows another one.
    recovery_end: u64,
    /// An offset and when it was sent, to measure the round trip.
    sample: Option<(u64, Nanos)>,
    round_trip: Option<Nanos>,
    retry: Option<Retry>,
}

#[derive(Clone, Debug, Default)]
struct Receiver {
    bytes: VecDeque<u8>,
    received: u64,
    /// Segments after a gap, by offset.
    early: BTreeMap<u64, Vec<u8>>,
    end: Option<u64>,
    /// Where the window ends that the peer was told.
    limit: u64,
    ack_at: Option<Nanos>,
    /// The highest of the segments that have not been acknowledged.
    urgency: Urgency,
    data_at: Option<Nanos>,
    /// Whether the program answers so fast that Linux holds acknowledgements back for the answer.
    is_interactive: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub(super) state: State,
    pub(super) peer: SocketAddr,
    /// The initial sequence numbers of this end and of the peer.
    pub(super) tags: (u32, u32),
    /// Whether the peer is on the same machine.
    is_local: bool,
    sender: Sender,
    receiver: Receiver,
    heard_at: Nanos,
    /// The number of unanswered probes, and when the last one was sent.
    probes: (u32, Nanos),
    /// When the socket was closed.
    pub(super) orphaned_at: Option<Nanos>,
    /// The segments to send.
    pub(super) outbox: Vec<Segment>,
}

impl Connection {
    /// Sends a SYN, or the answer to `syn`.
    pub(super) fn open(
        (peer, is_local): (SocketAddr, bool),
        tag: u32,
        syn: Option<&Segment>,
        options: &Options,
        now: Nanos,
    ) -> Self {
        let retry = Some(Retry { since: now, at: now + SECOND, count: 0 });
        let mut connection = Self {
            state: if syn.is_some() { State::SynReceived } else { State::SynSent },
            peer,
            tags: (tag, syn.map_or(0, |syn| syn.tags.0)),
            is_local,
            sender: Sender { retry, sample: Some((0, now)), ..Sender::default() },
            receiver: Receiver::default(),
            heard_at: now,
            probes: (0, 0),
            orphaned_at: None,
            outbox: Vec::new(),
        };
        connection.repeat(options);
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
        let initial = if self.is_local { 2_626_560 } else { 87_040 };
        let tuned = (initial + 5 * self.sender.acknowledged).min(BUFFER_MAX);
        options.chosen(SO_SNDBUF).map_or(tuned as usize, |size| size as usize)
    }

    /// Half of a size that a program has set is for bookkeeping. Otherwise, it grows with reading.
    fn receive_buffer(&self, options: &Options) -> u64 {
        let read = self.receiver.received - self.unread() as u64;
        let tuned = ((128 << 10) + read / 4).min(BUFFER_MAX);
        options.chosen(SO_RCVBUF).map_or(tuned, |size| u64::from(size) / 2)
    }

    /// Linux wakes a writer when a third of the buffer is free.
    pub(super) fn is_writable(&self, options: &Options) -> bool {
        3 * self.unacknowledged() <= 2 * self.send_buffer(options)
    }

    fn window(&self, options: &Options) -> u64 {
        let promised = self.receiver.limit.saturating_sub(self.receiver.received);
        self.receive_buffer(options).saturating_sub(self.unread() as u64).max(promised)
    }

    /// Queues as many bytes as fit, and returns their number.
    pub(super) fn write(&mut self, bytes: &[u8], options: &Options, now: Nanos) -> usize {
        let room = self.send_buffer(options).saturating_sub(self.unacknowledged());
        let count = bytes.len().min(room);
        self.sender.bytes.extend(&bytes[..count]);
        self.receiver.is_interactive |=
            self.receiver.data_at.is_some_and(|at| now < at + ACK_DELAY);
        count
    }

    /// `TCP_QUICKACK`.
    pub(super) fn acknowledge_quickly(&mut self, now: Nanos) {
        self.receiver.is_interactive = false;
        if self.receiver.urgency != Urgency::None {
            self.receiver.ack_at = Some(now);
        }
    }

    pub(super) fn peek(&self, size: usize) -> Vec<u8> {
        copy_out(&self.receiver.bytes, 0, size)
    }

    /// Drops bytes that have been read, and tells the peer if that doubles a small window.
    pub(super) fn consume(&mut self, count: usize, options: &Options, now: Nanos) {
        self.receiver.bytes.drain(..count);
        let told = self.receiver.limit.saturating_sub(self.receiver.received);
        let worthwhile = (self.receive_buffer(options) / 2).max(2 * told);
        if self.receiver.end.is_none() && self.window(options) >= worthwhile {
            self.receiver.ack_at = Some(now);
        }
    }

    /// Ends the stream after the queued bytes.
    pub(super) fn finish(&mut self) {
        self.sender.end.get_or_insert(self.sender.acknowledged + self.sender.bytes.len() as u64);
    }

    /// Ends the connection without a word to the peer.
    pub(super) fn fail(&mut self, common: &mut Common, error: Errno) {
        common.error = Some(error);
        common.shut(Shutdown::BOTH);
        self.state = State::Closed;
        self.sender.bytes.clear();
    }

    /// Ends the connection with a reset.
    pub(super) fn abort(&mut self, common: &mut Common, error: Errno) {
        if self.state == State::Established {
            self.signal(Control::Reset, &common.options);
        }
        self.fail(common, error);
    }

    /// Sends a segment without data.
    pub(super) fn signal(&mut self, control: Control, options: &Options) {
        let segment = self.header(control, options);
        self.outbox.push(segment);
    }

    fn header(&mut self, control: Control, options: &Options) -> Segment {
        let window = self.window(options);
        let acknowledged = self.receiver.received;
        self.receiver.limit = acknowledged + window;
        if self.receiver.early.is_empty() {
            self.receiver.urgency = Urgency::None;
        }
        self.receiver.ack_at = None;
        let tags = self.tags;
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
        self.outbox.push(Segment { offset, urgency, data, ..header });
        next + u64::from(is_last)
    }

    /// Sends the oldest unacknowledged segment again.
    fn repeat(&mut self, options: &Options) {
        match self.state {
            State::SynSent => self.signal(Control::Syn, options),
            State::SynReceived => self.signal(Control::SynAck, options),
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
    fn part(count: usize, seed: Seed, offset: u64) -> usize {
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
            let uses_nagle = !options.is_on(TCP_NODELAY) && end.is_none();
            if uses_nagle && count == unsent && small_end > acknowledged {
                count -= count % frame;
            }
            if !self.is_local {
                count = Self::part(count, Seed(now), sent);
            }
            if count == 0 && end != Some(sent) {
                break;
            }
            let is_stalled = sent + count as u64 >= limit || !self.is_writable(options);
            let urgency = match (is_stalled || count >= 2 * frame && uses_nagle, uses_nagle) {
                (true, _) => Urgency::Stalled,
                (false, true) => Urgency::Nagle,
                (false, false) => Urgency::None,
            };
            self.sender.sent = self.emit(sent, count, urgency, options);
            if count == unsent && count % frame != 0 {
                self.sender.small_end = self.sender.sent;
            }
            self.sender.sample.get_or_insert((self.sender.sent, now));
            self.sender.retry.take_if(|_| sent == acknowledged);
        }
        let is_waiting = self.sender.sent > self.sender.acknowledged || self.unsent() > 0;
        if self.state == State::Established && is_waiting && self.sender.retry.is_none() {
            self.sender.retry = Some(Retry { since: now, at: now + self.timeout(0), count: 0 });
        }
        if self.state != State::Closed && self.receiver.ack_at.is_some_and(|at| at <= now) {
            let has_gap = !self.receiver.early.is_empty();
            self.signal(if has_gap { Control::Gap } else { Control::Ack }, options);
        }
    }

    /// Whether a segment for this pair of addresses belongs to this connection.
    pub(super) fn owns(&self, segment: &Segment) -> bool {
        match (self.state, segment.control) {
            (State::SynSent, Control::Syn) => segment.tags.0 == self.tags.0,
            (State::SynSent, Control::SynAck) | (_, Control::Reset) => {
                segment.tags.1 == self.tags.0
            }
            (State::SynSent, _) => false,
            (_, Control::Syn) => segment.tags.0 == self.tags.1,
            _ => segment.tags == (self.tags.1, self.tags.0),
        }
    }

    /// Handles a segment that the connection [owns](Self::owns).
    pub(super) fn arrive(&mut self, segment: Segment, common: &mut Common, now: Nanos) {
        match (self.state, segment.control) {
            (State::SynSent, Control::Reset) => return self.fail(common, Errno::ECONNREFUSED),
            (State::TimeWait, Control::Reset) => return self.state = State::Closed,
            (_, Control::Reset) => {
                let is_close_wait = self.has_peer_ended() && self.sender.end.is_none();
                let error = if is_close_wait { Errno::EPIPE } else { Errno::ECONNRESET };
                return self.fail(common, error);
            }
            (State::SynReceived, Control::Syn) => return self.repeat(&common.options),
            (State::SynSent | State::SynReceived, _) => {
                self.tags.1 = segment.tags.0;
                self.state = State::Established;
                self.sender.retry = None;
                common.wake();
            }
            _ => {}
        }
        self.heard_at = now;
        self.probes = (0, 0);
        if matches!(segment.control, Control::Syn | Control::SynAck | Control::Probe) {
            self.receiver.ack_at = Some(now);
        }
        self.acknowledge(&segment, common, now);
        if segment.control == Control::Fin || !segment.data.is_empty() {
            self.take_data(segment, common, now);
        }
    }

    fn acknowledge(&mut self, segment: &Segment, common: &mut Common, now: Nanos) {
        let was_writable = self.is_writable(&common.options);
        let sender = &mut self.sender;
        sender.limit = sender.limit.max(segment.acknowledged + u64::from(segment.window));
        if let Some((_, at)) = sender.sample.take_if(|(end, _)| *end <= segment.acknowledged) {
            let smoothed = sender.round_trip.map_or(now - at, |old| (7 * old + now - at) / 8);
            sender.round_trip = Some(smoothed);
        }
        let news = segment.acknowledged.saturating_sub(sender.acknowledged);
        sender.bytes.drain(..sender.bytes.len().min(news as usize));
        sender.acknowledged += news;
        sender.retry.take_if(|_| news > 0);
        let is_recovering = sender.acknowledged < sender.recovery_end;
        let shows_gap = segment.control == Control::Gap
            && segment.acknowledged == sender.acknowledged
            && sender.acknowledged < sender.sent;
        if if is_recovering { news > 0 } else { shows_gap } {
            self.sender.sample = None;
            self.repeat(&common.options);
        }
        common.write_edges += u64::from(!was_writable && self.is_writable(&common.options));
        if news > 0 && self.has_ended() {
            common.wake();
            if self.has_peer_ended() {
                self.state = State::Closed;
            }
        }
    }

    fn take_data(&mut self, segment: Segment, common: &mut Common, now: Nanos) {
        let Segment { control, offset, urgency, data, .. } = segment;
        let end = offset + data.len() as u64;
        let before = self.receiver.received;
        if end > before && !data.is_empty() && common.shutdown == Shutdown::BOTH {
            return self.abort(common, Errno::ECONNRESET);
        }
        let receiver = &mut self.receiver;
        receiver.urgency = receiver.urgency.max(urgency);
        if control == Control::Fin {
            receiver.end = Some(end);
        }
        if receiver.early.get(&offset).is_none_or(|known| known.len() < data.len()) {
            receiver.early.insert(offset, data);
        }
        while let Some(entry) = receiver.early.first_entry()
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
            _ if !receiver.early.is_empty() => now + REORDERING,
            Urgency::None if !self.is_local => now + ACK_DELAY,
            Urgency::Nagle if receiver.is_interactive => now + ACK_DELAY,
            Urgency::None | Urgency::Nagle | Urgency::Stalled => now,
        };
        receiver.ack_at = Some(receiver.ack_at.map_or(at, |earlier| earlier.min(at)));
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
