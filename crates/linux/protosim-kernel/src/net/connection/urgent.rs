//! Urgent data: `MSG_OOB` of `tcp(7)`. It is unrelated to a segment's *urgency*.
//!
//! The last byte of an urgent write travels in the stream like any other, and the segments up to it
//! point at its position, the *mark*. The receiver keeps a copy of that byte for `MSG_OOB`. Normal
//! reads stop before the mark, and then skip the byte unless `SO_OOBINLINE` is set. Each direction
//! has only one mark, so a later one replaces it.

use std::num::NonZeroU16;

use super::{Connection, State};
use crate::abi::*;
use crate::net::options::{Options, SO_OOBINLINE};
use crate::net::packet::Segment;
use crate::net::socket::Common;

/// The position of the latest urgent byte. It lasts until a normal read passes it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    offset: u64,
    byte: UrgentByte,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UrgentByte {
    /// The urgent pointer has arrived ahead of the byte.
    Announced,
    Arrived(u8),
    /// The program has received the urgent byte with `MSG_OOB`.
    Taken,
}

impl Connection {
    /// Makes the last queued byte urgent.
    pub(in crate::net) fn mark_urgent(&mut self) {
        self.sender.urgent_end = self.sender.acknowledged + self.sender.bytes.len() as u64;
    }

    /// The urgent pointer of an outgoing segment that starts at `offset`.
    pub(super) fn urgent_pointer(&self, offset: u64) -> Option<NonZeroU16> {
        let distance = self.sender.urgent_end.checked_sub(offset)?;
        if let Ok(distance) = u16::try_from(distance) {
            return NonZeroU16::new(distance);
        }

        // The largest pointer stands for a mark that is out of range. It must point at an unsent
        // byte, whose own segment will move the mark on. Otherwise that byte would become urgent.
        if offset + u64::from(u16::MAX) > self.sender.sent { Some(NonZeroU16::MAX) } else { None }
    }

    /// Applies the urgent pointer of an incoming segment, before its data is queued.
    pub(super) fn process_urgent(&mut self, segment: &Segment, common: &mut Common) {
        let Some(pointer) = segment.urgent_pointer else { return };
        self.move_mark(segment.offset + u64::from(pointer.get()) - 1, &common.options);

        // The byte is available at once, even if its segment has arrived out of order.
        if let Some(mark) = &mut self.receiver.mark
            && mark.byte == UrgentByte::Announced
            && let Some(index) = mark.offset.checked_sub(segment.offset)
            && let Some(byte) = segment.data.get(index as usize)
        {
            mark.byte = UrgentByte::Arrived(*byte);
            common.read_edges += 1;
        }
    }

    fn move_mark(&mut self, offset: u64, options: &Options) {
        // Duplicated and reordered segments repeat old pointers.
        if offset < self.receiver.received {
            return;
        }
        if self.receiver.mark.is_some_and(|mark| offset <= mark.offset) {
            return;
        }

        // Linux drops the previous urgent byte only if the reader has reached it. Otherwise, that
        // byte becomes normal data.
        if self.bytes_to_skip(options) > 0 {
            self.receiver.bytes.pop_front();
        }
        self.receiver.mark = Some(Mark { offset, byte: UrgentByte::Announced });
    }

    /// The offset of the first unread byte.
    fn read_offset(&self) -> u64 {
        self.receiver.received - u64::from(self.has_peer_ended()) - self.unread() as u64
    }

    pub(super) fn forget_passed_mark(&mut self) {
        if self.receiver.mark.is_some_and(|mark| mark.offset < self.read_offset()) {
            self.receiver.mark = None;
        }
    }

    /// The distance from the reader to the mark, including bytes that have not arrived yet.
    pub(in crate::net) fn bytes_before_mark(&self) -> Option<usize> {
        let mark = self.receiver.mark?;
        Some((mark.offset - self.read_offset()) as usize)
    }

    /// One if the first unread byte is urgent and hidden from normal reads, and zero otherwise.
    pub(in crate::net) fn bytes_to_skip(&self, options: &Options) -> usize {
        if self.bytes_before_mark() != Some(0) || options.is_on(SO_OOBINLINE) {
            return 0;
        }
        self.unread().min(1)
    }

    /// Whether `poll` reports `POLLPRI`.
    pub(in crate::net) const fn has_urgent_byte(&self) -> bool {
        matches!(self.receiver.mark, Some(Mark { byte: UrgentByte::Arrived(_), .. }))
    }

    /// Returns the urgent byte, or `None` if the stream has ended before it.
    pub(in crate::net) fn receive_urgent(
        &mut self,
        common: &Common,
        peeks: bool,
    ) -> Result<Option<u8>, Errno> {
        if common.options.is_on(SO_OOBINLINE) {
            return Err(Errno::EINVAL);
        }

        let is_aborted = self.state == State::Closed && !self.has_peer_ended();
        let mark = self.receiver.mark.as_mut().ok_or(Errno::EINVAL)?;
        match mark.byte {
            UrgentByte::Taken => Err(Errno::EINVAL),
            UrgentByte::Announced | UrgentByte::Arrived(_) if is_aborted => Err(Errno::ENOTCONN),
            UrgentByte::Announced if common.shutdown.read => Ok(None),
            UrgentByte::Announced => Err(Errno::EAGAIN),
            UrgentByte::Arrived(byte) => {
                if !peeks {
                    mark.byte = UrgentByte::Taken;
                }
                Ok(Some(byte))
            }
        }
    }
}
