//! Adapts the steps of the engine's swarm, which is made for protocols, to programs.

use protosim_engine::engine::NodeIndex;
use protosim_engine::faults::{Fault, Gate, Selector, Step, Trigger, WorldEventName};

use crate::nemesis::{EVEN_PPM, Plan, SLOW_DISK_PERCENT, small};

impl Plan<'_> {
    /// Adds the steps of the swarm, as far as the test allows them.
    pub(super) fn swarm(&mut self, steps: Vec<Step>) {
        let victim = self.server();
        for mut step in steps {
            // No real clock shows centuries, and no program promises to survive that.
            if !matches!(step.action, Fault::WallSet { .. }) {
                self.adapt(&mut step, &victim);
                self.push(step);
            }
        }
    }

    /// `victim` stands for the leader in faults of links, so that reports can name both ends.
    fn adapt(&mut self, step: &mut Step, victim: &Selector) {
        if let Gate::After(gap) = &mut step.gate {
            *gap = self.duration.min(*gap);
        }
        for trigger in step.on.iter_mut().chain(step.lasts.trigger_mut()) {
            self.aim(trigger);
        }
        // A sync that has begun does not get faster when the fault ends.
        if let Fault::SlowDisk { percent, .. } = &mut step.action {
            *percent = SLOW_DISK_PERCENT.min(*percent);
        }

        let is_link = step.action.selectors().len() > 1;
        for word in step.action.selectors_mut() {
            if let Some(nodes) = word.fixed(NodeIndex::COUNT_MAX)
                && nodes.count() == 1
                && let Some(node) = nodes.iter().next()
            {
                *word = self.names.name(node);
            } else if is_link && word.word() == "leader" {
                victim.clone_into(word);
            } else if is_link && word.word() == "replica" {
                *word = self.server();
            }
        }
        if let Fault::Crash { node } | Fault::Drain { node, .. } = &step.action {
            step.action = self.stop(node.clone());
        }
    }

    /// The swarm knows only servers that send messages and boot.
    fn aim(&mut self, trigger: &mut Trigger) {
        trigger.node = Some(Selector::new("replicas"));
        if trigger.moment == WorldEventName::WriteStarted {
            trigger.moment = WorldEventName::Delivered;
            trigger.kind = Some("Data".to_owned());
        }
        if trigger.moment == WorldEventName::Booted {
            trigger.moment = WorldEventName::Event;
            trigger.kind = Some("Started".to_owned());
        } else if self.names.clients > 0
            && (self.names.servers == 1 || self.stream.chance_ppm(EVEN_PPM))
        {
            trigger.peer = Some(Selector::new("clients"));
        } else {
            trigger.nth *= small(self.stream.magnitude(1, 10));
        }
    }
}
