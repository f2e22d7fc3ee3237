//! What machines send each other: TCP segments and UDP datagrams.

use std::fmt;
use std::sync::Arc;

/// The kind of a [`Segment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SegmentKind {
    /// Opens a connection.
    Syn,
    /// Accepts a connection.
    SynAck,
    /// Carries bytes of a stream.
    Data,
    /// Acknowledges bytes.
    Ack,
    /// Ends one direction of a connection.
    Fin,
    /// Refuses or breaks a connection.
    Reset,
    /// A UDP datagram.
    Datagram,
}

impl SegmentKind {
    pub(crate) const NAMES: &'static [&'static str] =
        &["Syn", "SynAck", "Data", "Ack", "Fin", "Reset", "Datagram"];

    /// How often faults wait for each kind. The work of a service is in its data.
    pub(crate) const WEIGHTS: &'static [u32] = &[1, 0, 5, 0, 0, 0, 1];
}

/// A packet between two machines.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Segment {
    /// Names the packet by its cause: the input that made the sender send it. So it does not change
    /// when other packets are lost or contain other bytes.
    pub identity: u64,
    /// The kind.
    pub kind: SegmentKind,
    /// The port of the sender.
    pub from_port: u16,
    /// The port of the receiver.
    pub to_port: u16,
    /// Distinguishes connections with the same ports.
    pub connection: u32,
    /// The number that the accepting end gave to the connection, or 0 before that. So an old copy
    /// of a `Syn` opens another connection, which old copies of the data do not belong to.
    pub accepted: u32,
    /// The position of the first byte in the stream.
    pub position: u64,
    /// All bytes before this position of the other direction have arrived.
    pub acknowledged: u64,
    /// The receiver has room for the bytes before this position.
    pub limit: u64,
    /// The bytes.
    pub data: Arc<[u8]>,
}

/// The most bytes of a segment that a text shows.
const SHOWN: usize = 60;

impl fmt::Debug for Segment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?} {}→{}", self.kind, self.from_port, self.to_port)?;
        if self.data.is_empty() {
            return Ok(());
        }
        write!(formatter, " {} bytes", self.data.len())?;
        let line = self.data.split(|byte| matches!(byte, b'\r' | b'\n')).next().unwrap_or_default();
        let is_text = line.iter().all(|byte| (b' '..=b'~').contains(byte)) && !line.is_empty();
        if is_text {
            let shown = &line[..line.len().min(SHOWN)];
            write!(formatter, ": {}", String::from_utf8_lossy(shown))?;
        }
        Ok(())
    }
}
