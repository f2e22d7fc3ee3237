//! An old copy of a disk neither votes nor asks to join under the identity that it was copied with.
//!
//! The harm of such a vote needs further faults, so the vote itself is checked.

use vsr_core::message::{Command, Message};

use super::checker::{Checker, Judgement};
use super::ground_truth::{Disk, GroundTruth};
use super::property::Property;
use crate::cluster::packet;

const OLD_DISK: Property = Property::safety("old-disk", "An old copy of a disk votes.");

#[derive(Debug, Default)]
pub(super) struct OldDisk;

impl Checker for OldDisk {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let Message { from, disk, ref command, .. } = *message;
        let is_vote = matches!(
            command,
            Command::Prepare(_)
                | Command::PrepareOk(_)
                | Command::Commit(_)
                | Command::CommitOk(_)
                | Command::StartViewChange
                | Command::DoViewChange(_)
                | Command::RecoveryResponse(_)
                | Command::Join(_)
        );
        if !is_vote || !facts.replica(from).is_outdated(disk) {
            return None;
        }
        let state =
            |disk: &Disk| format!("{} and a log up to {}", disk.superblock().view, disk.prefix());
        let evidence = format!(
            "{from} sends {}\nits disk is a restored copy, and has {}\nthe original had {}",
            packet::text(message),
            state(&facts.replica(from).disk),
            state(facts.voting_disk(from)),
        );
        Some(facts.finding(&OLD_DISK, packet::name(command), &evidence))
    }
}
