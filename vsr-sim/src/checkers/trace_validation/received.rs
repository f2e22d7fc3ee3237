//! Lets a replica count only the acknowledgements, promises and requests to join that reached it.
//!
//! A primary that counts the wrong replies usually commits an entry that a quorum has anyway. With
//! the whole network, the specification would allow that.

use vsr_core::message::{Command, Message};
use vsr_core::number::ReplicaIndex;
use vsr_spec::{Action, Refusal, Voter};

use super::TraceValidator;

impl TraceValidator {
    /// A message has reached the replica `to`.
    pub fn message_delivered(&mut self, message: &Message, to: ReplicaIndex) {
        let view = message.view.get();
        if self.spec.primary(view) != to.index() {
            return;
        }
        let from = Voter { replica: message.from.index(), disk: message.disk.get() };
        let sent = self.spec.messages(view);
        let received = self.processes[to.index()].received.entry(view).or_default();
        if let Command::PrepareOk(ok) = &message.command
            && let Ok(log) = self.entries.log(ok.op, ok.checksum)
            && received.acknowledgements.get(&from).is_none_or(|known| *known < log)
        {
            received.acknowledgements.insert(from, log);
        } else if let Command::DoViewChange(promise) = &message.command
            && let Ok(log) = self.entries.log_ending_with(&promise.headers)
        {
            // The specification's promise also has the entries that corruption hides.
            let matching =
                sent.promises.iter().filter(|it| it.from == from && it.log.contains(&log));
            received.promises.extend(matching.cloned());
        } else if let Command::Join(_) = &message.command {
            received.joins.extend(sent.joins.get(&from));
        }
    }

    /// Performs an action, unless the specification refuses it.
    pub(super) fn step(&mut self, me: usize, action: &Action) -> Result<(), Refusal> {
        let view = self.spec.replica(me).view;
        let received = &mut self.processes[me].received;
        received.retain(|of, _| *of >= view);
        self.spec.step_with_received(me, action, received.entry(view).or_default())
    }

    /// Whether the specification would allow an action now.
    pub(super) fn allows(&self, me: usize, action: &Action) -> bool {
        let view = self.spec.replica(me).view;
        let mut received = self.processes[me].received.get(&view).cloned().unwrap_or_default();
        self.spec.clone().step_with_received(me, action, &mut received).is_ok()
    }
}
