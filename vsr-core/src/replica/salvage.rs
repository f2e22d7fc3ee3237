//! Takes the state out of a replica: a backup of a running one, or all that a survivor has.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use super::Replica;
use crate::checkpoint::Checkpoint;
use crate::configuration::Configuration;
use crate::header::Header;
use crate::io::{Effect, Effects, Halt, Input, ReadError, Status, Zone};
use crate::number::{OpNumber, ReplicaIndex};
use crate::state_machine::StateMachine;
use crate::time::Instant;

/// The state on the disk of a replica, with all operations that it had: see [`salvage`].
#[derive(Debug)]
pub struct Salvaged<S> {
    /// The state machine, with the state that was recovered from the disk.
    pub service: S,
    /// The header of the last operation in that state.
    pub last: Header,
    /// The last operation that this replica may have acknowledged. Later ones than `last` are
    /// corrupt on its disk.
    pub acknowledged: OpNumber,
    /// Whether the votes of the disk counted. Otherwise, it may lack operations that were
    /// acknowledged long before its last one.
    pub is_member: bool,
}

impl<S: StateMachine> Replica<S> {
    /// A copy of the current state, for a backup. `None` while the replica reads its disk, or if
    /// the disk has lost the state.
    #[must_use]
    pub fn copy_state(&self) -> Option<Checkpoint> {
        if self.status() == Status::Recovering || self.checkpoints.is_corrupt() {
            return None;
        }
        let header = self.journal.header(self.commit_min)?;
        Some(Checkpoint::copy(header, &self.state_machine))
    }

    /// Executes all operations of the log, and returns the state.
    fn salvage(mut self, effects: &mut Effects) -> Result<Salvaged<S>, Halt> {
        if self.checkpoints.is_corrupt() {
            return Err(Halt::CheckpointDamaged);
        }
        while self.commit_min < self.journal.op()
            && let Some(entry) = self.journal.entry(self.commit_min.next()).map(Arc::clone)
        {
            self.execute_entry(&entry, effects)?;
            self.commit_min = entry.header().op;
        }
        let last = *self.journal.header(self.commit_min).expect("it was just executed");
        let (acknowledged, is_member) = (self.journal.op().max(self.reach()), self.is_member());
        Ok(Salvaged { service: self.state_machine, last, acknowledged, is_member })
    }
}

/// Takes the state from the disk of replica `me`, which does not run, with all operations that the
/// disk has. `read` reads bytes of a zone. The disk stays as it is.
///
/// Nothing shows which of the last operations were committed. Most of them were, so all are
/// executed: the others might have been committed too.
///
/// # Errors
///
/// When the disk cannot be read, has lost the state, or belongs to another replica.
pub fn salvage<S: StateMachine>(
    configuration: &Configuration,
    me: ReplicaIndex,
    service: S,
    mut read: impl FnMut(Zone, u64, &mut [u8]) -> Result<(), ReadError>,
) -> Result<Salvaged<S>, Halt> {
    let mut replica = Replica::new(*configuration, me, 0, service);
    let (mut effects, mut done, mut now) = (Effects::new(), VecDeque::new(), Instant::ZERO);
    replica.step(now, Input::Start, &mut effects);
    replica.recovery.as_mut().expect("it has begun to read its disk").is_for_salvage = true;
    loop {
        if let Some(halt) = replica.halted() {
            return Err(halt);
        }
        if replica.status() != Status::Recovering {
            return replica.salvage(&mut effects);
        }
        for effect in effects.drain().0 {
            match effect {
                // The replica does not read these bytes again.
                Effect::Write { token, .. } => done.push_back((token, None)),
                Effect::Read { token, zone, offset, size } => {
                    let mut bytes = alloc::vec![0; size as usize];
                    let result = read(zone, offset, &mut bytes);
                    done.push_back((token, Some(result.map(|()| bytes))));
                }
                Effect::Send { .. } | Effect::Reply { .. } | Effect::Event(_) => {}
            }
        }
        let Some((token, result)) = done.pop_front() else {
            // All reads that are left have failed. The replica repeats them after a pause.
            now = replica.deadline().expect("a replica that starts waits for its disk");
            replica.step(now, Input::Deadline, &mut effects);
            continue;
        };
        let input = match &result {
            Some(result) => {
                Input::Read { token, result: result.as_deref().map_err(|error| *error) }
            }
            None => Input::Written { token, result: Ok(()) },
        };
        replica.step(now, input, &mut effects);
    }
}
