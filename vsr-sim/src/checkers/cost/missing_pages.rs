//! A replica fetches only those pages of a checkpoint that its own checkpoint lacks.
//!
//! Otherwise a short absence costs the whole state, and two replicas with different corrupt pages
//! can't repair each other.

use vsr_core::checksum::Checksum;
use vsr_core::message::{Command, GetCheckpoint};
use vsr_core::number::REPLICA_COUNT_MAX;

use crate::checkers::checker::{Checker, Delivered, Judgement};
use crate::checkers::ground_truth::GroundTruth;
use crate::checkers::property::Property;
use protosim_engine::engine::Time;

const MISSING_PAGES: Property =
    Property::cost("missing-pages", "A replica fetches a page that it has.");

#[derive(Debug, Default)]
pub(in crate::checkers) struct MissingPages {
    transfers: [Transfer; REPLICA_COUNT_MAX as usize],
}

/// The newest transfer of a replica.
#[derive(Debug, Default)]
struct Transfer {
    checkpoint: Checksum,
    began: Time,
    /// The checkpoint that the replica had when it began, unless it may have been writing one.
    own: Option<Checksum>,
    /// The parts that the replica has requested since the transfer began.
    requested: Vec<u32>,
}

impl Checker for MissingPages {
    fn message_addressed(&mut self, facts: &GroundTruth, sent: &Delivered<'_>) -> Judgement {
        let Delivered { to, message, .. } = *sent;
        if let Command::GetCheckpoint(GetCheckpoint { checksum, part, .. }) = message.command
            && checksum != Checksum::ZERO
        {
            let (known, transfer) =
                (facts.replica(message.from), &mut self.transfers[message.from.index()]);
            if transfer.checkpoint != checksum || transfer.began < known.booted_at {
                // A start that could not read its checkpoint has applied nothing.
                let is_known = known.writes_in_flight == 0 && known.applied > 0;
                let own = known.disk.checkpoint().filter(|_| is_known);
                let (own, began) = (own.map(|own| own.checksum()), facts.now);
                *transfer = Transfer { checkpoint: checksum, began, own, requested: Vec::new() };
            }
            transfer.requested.push(part);
        }
        let Command::Checkpoint(piece) = &message.command else { return None };
        let (known, transfer) = (facts.replica(to), &self.transfers[to.index()]);
        let own = known.disk.checkpoint().filter(|own| Some(own.checksum()) == transfer.own)?;
        let is_needless = piece.checksum == transfer.checkpoint
            && transfer.requested.contains(&piece.part)
            && known.disk.intact_checkpoint_op() == own.op()
            && own.pages().iter().any(|page| page.bytes() == &*piece.bytes);
        is_needless.then(|| {
            let evidence = format!(
                "{to} has requested part {} of the checkpoint of {}\nits own checkpoint of {} has \
                 the same bytes",
                piece.part,
                piece.header.op,
                own.op(),
            );
            facts.finding(&MISSING_PAGES, "Checkpoint", &evidence)
        })
    }
}
