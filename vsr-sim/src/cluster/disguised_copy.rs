//! Notices when an old copy of a disk has become indistinguishable from a good one.
//!
//! A replica recognizes an old copy because a start finds less than it remembers of that disk. The
//! copy may promise a later view and restart before that replica hears from it. Then it has found
//! more, and its votes count. The protocol does not claim to survive this, so the run ends.

use protosim_engine::engine::Time;
use vsr_core::message::Message;
use vsr_core::number::{DiskId, ReplicaIndex, ViewNumber};
use vsr_core::quorum::ReplicaSet;

/// The old copies of a run.
#[derive(Debug, Default)]
pub(super) struct DisguisedCopies {
    copies: Vec<OldCopy>,
    is_found: bool,
}

#[derive(Debug)]
struct OldCopy {
    disk: DiskId,
    restored: Time,
    /// The view that it had promised when it was made.
    view: ViewNumber,
    /// The replicas that have heard from it since their last start.
    heard_by: ReplicaSet,
}

impl DisguisedCopies {
    /// A disk has gone back to a copy that has promised `view`.
    pub(super) fn restored(&mut self, now: Time, disk: DiskId, view: ViewNumber) {
        self.copies.retain(|copy| copy.disk != disk);
        self.copies.push(OldCopy { disk, restored: now, view, heard_by: ReplicaSet::EMPTY });
    }

    /// A replica has crashed, perhaps before it has written down what it heard.
    pub(super) fn crashed(&mut self, replica: ReplicaIndex) {
        self.copies.iter_mut().for_each(|copy| copy.heard_by.remove(replica));
    }

    /// A replica receives a message that was sent at `sent`.
    pub(super) fn delivered(&mut self, message: &Message, sent: Time, to: ReplicaIndex) {
        let is_sender = |copy: &&mut OldCopy| copy.disk == message.disk && copy.restored <= sent;
        for copy in self.copies.iter_mut().filter(is_sender) {
            self.is_found |= message.found.0 > copy.view && !copy.heard_by.contains(to);
            copy.heard_by.insert(to);
        }
    }

    /// Whether a replica has received a message that it cannot know to be from an old copy.
    pub(super) const fn is_found(&self) -> bool {
        self.is_found
    }
}
