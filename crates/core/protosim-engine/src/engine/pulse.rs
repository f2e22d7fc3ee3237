//! Shows the watchdog's thread which step a world is in, so that it can report an endless loop.
//!
//! Only the world's thread writes, and no run depends on these values. So relaxed loads and stores
//! are enough.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::node::NodeIndex;
use super::time::Time;

/// The step that a world is in.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    /// How often a step has begun or ended. It is odd during a step.
    beats: AtomicU64,
    time: AtomicU64,
    /// One byte each: the node, whether its input is a message, the sender, and the kind.
    nodes: AtomicU64,
}

/// A step that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenStep {
    /// Differs for each step.
    beats: u64,
    pub(crate) time: Time,
    pub(crate) node: NodeIndex,
    /// The sender and the kind of the step's input, if that is a message.
    pub(crate) message: Option<MessageOrigin>,
}

/// The message that has triggered a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageOrigin {
    pub(crate) from: NodeIndex,
    pub(crate) kind: u8,
}

impl Pulse {
    #[inline]
    pub(super) fn begin(&self, time: Time, node: NodeIndex, message: Option<MessageOrigin>) {
        let nodes = match message {
            Some(MessageOrigin { from, kind }) => {
                [node.number(), 1, from.number(), kind, 0, 0, 0, 0]
            }
            None => [node.number(), 0, 0, 0, 0, 0, 0, 0],
        };
        self.nodes.store(u64::from_le_bytes(nodes), Relaxed);
        self.time.store(time.as_ns(), Relaxed);
        self.beats.store(self.beats.load(Relaxed) | 1, Relaxed);
    }

    #[inline]
    pub(super) fn end(&self) {
        self.beats.store((self.beats.load(Relaxed) | 1) + 1, Relaxed);
    }

    /// The step under way. Its fields belong together only if they stay the same for a while.
    pub(crate) fn open_step(&self) -> Option<OpenStep> {
        let beats = self.beats.load(Relaxed);
        let [node, is_message, from, kind, ..] = self.nodes.load(Relaxed).to_le_bytes();
        (beats % 2 == 1).then(|| OpenStep {
            beats,
            time: Time::from_ns(self.time.load(Relaxed)),
            node: NodeIndex::new(node),
            message: (is_message == 1).then(|| MessageOrigin { from: NodeIndex::new(from), kind }),
        })
    }
}
