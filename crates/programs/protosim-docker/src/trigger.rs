//! Decides when an action is due in a real run.
//!
//! A trigger is a short sequence of *cues*, which are events of the simulated run, and a delay. The
//! start of a fault has up to three:
//!
//! 1. The *landmark* is the target's latest message that is the first with its text. It tells how
//!    far the work has come, however often the programs have polled meanwhile.
//! 2. The *anchor* is the target's last message, counted from the landmark. After it, a *fence*
//!    holds the target's further messages. So even a window of microseconds is hit.
//! 3. The last line that the target has logged after that.
//!
//! The end of a fault waits until another container has noticed the fault, as in the simulation.
//!
//! Texts may contain random IDs, or be encrypted. The *control*, a real run without faults, shows
//! which ones repeat. A cue that does not come in time is skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protosim_engine::engine::NodeSet;

use crate::Machines;
use crate::action::{Action, name};
use crate::event::{Channel, Event};
use crate::recording::Step;

/// How much later than in the simulation a cue may come.
const PATIENCE: Duration = Duration::from_secs(4);

/// How much later than in the simulation a cue may come if it is a landmark, or the first cue after
/// a start. Computing takes no simulated time, so these cues can be much later.
const LONG_PATIENCE: Duration = Duration::from_secs(30);

/// The time that the target of a network fault gets to act on its last message.
const REACTION: Duration = Duration::from_millis(500);

/// How many characters of an event a description quotes.
const MAX_QUOTED: usize = 48;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Pattern {
    Text(String),
    Shape(String),
    Any,
}

#[derive(Clone, Debug)]
struct Cue {
    channel: Channel,
    pattern: Pattern,
    /// Which matching event after the previous cue is meant, starting at 1.
    occurrence: usize,
    /// Whether the cue is the first such event of the whole run, and so may have passed already.
    is_landmark: bool,
    closes_fence: bool,
    /// How long to wait for the cue, after the previous cue.
    patience: Duration,
}

impl Cue {
    fn matches(&self, event: &Event) -> bool {
        event.channel == self.channel
            && match &self.pattern {
                Pattern::Text(text) => event.text == *text,
                Pattern::Shape(shape) => event.shape() == *shape,
                Pattern::Any => true,
            }
    }

    fn describe(&self, machines: &Machines) -> String {
        let what = match &self.pattern {
            Pattern::Text(text) | Pattern::Shape(text) if !text.is_empty() => {
                format!("`{}`", &text[..text.floor_char_boundary(MAX_QUOTED)])
            }
            Pattern::Text(_) | Pattern::Shape(_) | Pattern::Any => "something".to_owned(),
        };
        let name = |node| name(machines, node);
        let text = match self.channel {
            Channel::Connect(link) => format!("{} connects to {}", name(link.from), name(link.to)),
            Channel::Message(link) => {
                format!("{} sends {what} to {}", name(link.from), name(link.to))
            }
            Channel::Log(node) => format!("{} logs {what}", name(node)),
        };
        if self.occurrence == 1 { text } else { format!("{text} ({} times)", self.occurrence) }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Trigger {
    cues: Vec<Cue>,
    /// The time from the last cue, or else from the previous action.
    delay: Duration,
    targets: NodeSet,
}

impl Trigger {
    /// One line for each cue, and one for the delay.
    pub(crate) fn describe(&self, machines: &Machines) -> Vec<String> {
        let mut lines = Vec::new();
        for cue in &self.cues {
            lines.push(format!("wait until {}", cue.describe(machines)));
        }
        let milliseconds = self.delay.as_millis();
        if self.cues.iter().any(|cue| cue.closes_fence) {
            lines.push(format!("wait up to {milliseconds} ms, and hold the next message"));
        } else if milliseconds > 0 {
            lines.push(format!("wait {milliseconds} ms"));
        }
        lines
    }
}

/// Chooses the triggers of a simulated run.
pub(crate) struct Planner<'a> {
    events: &'a [Event],
    /// The index of the first simulated event with each text.
    first: BTreeMap<(Channel, &'a str), usize>,
    real_texts: BTreeSet<(Channel, &'a str)>,
    real_shapes: BTreeSet<(Channel, String)>,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(events: &'a [Event], control: &'a [Event]) -> Self {
        let mut first = BTreeMap::new();
        for (index, event) in events.iter().enumerate() {
            first.entry((event.channel, &*event.text)).or_insert(index);
        }
        Self {
            events,
            first,
            real_texts: control.iter().map(|event| (event.channel, &*event.text)).collect(),
            real_shapes: control.iter().map(|event| (event.channel, event.shape())).collect(),
        }
    }

    pub(crate) fn trigger(&self, previous: Option<&Step>, step: &Step) -> Trigger {
        let mut position = previous.map_or(0, |previous| previous.position);
        let mut time = previous.map_or(Duration::ZERO, |previous| previous.at);
        let follows_start = previous.is_none_or(|previous| {
            matches!(
                previous.action,
                Action::StartSuite(_) | Action::Start(_) | Action::Recreate(_)
            )
        });
        let targets = step.action.targets();
        let Choice { landmark, anchor, other } = self.choose(position, step);

        let mut cues = Vec::new();
        for index in BTreeSet::from_iter([landmark, anchor, other].into_iter().flatten()) {
            let event = &self.events[index];
            let is_landmark = Some(index) == landmark;
            let pattern = if is_landmark {
                Pattern::Text(event.text.clone())
            } else if self.has_real_shape(event) {
                Pattern::Shape(event.shape())
            } else {
                Pattern::Any
            };
            let is_slow = is_landmark || follows_start && cues.is_empty();
            let mut cue = Cue {
                channel: event.channel,
                pattern,
                occurrence: 0,
                is_landmark,
                closes_fence: Some(index) == anchor,
                patience: 2 * event.at.saturating_sub(time)
                    + if is_slow { LONG_PATIENCE } else { PATIENCE },
            };
            cue.occurrence =
                self.events[position..=index].iter().filter(|event| cue.matches(event)).count();
            cues.push(cue);
            position = index + 1;
            time = event.at;
        }

        let mut delay = step.at.saturating_sub(time);
        // Only packets notice such a fault, so it can wait for the next one.
        if anchor.is_some() && matches!(step.action, Action::Disconnect(_)) {
            delay += REACTION;
        }
        Trigger { cues, delay, targets }
    }

    /// Picks among the events from `start` up to the step.
    fn choose(&self, start: usize, step: &Step) -> Choice {
        let targets = step.action.targets();
        let range = || start..step.position;
        let is_message = |index: &usize| self.events[*index].link().is_some();
        let involves_target = |index: &usize| self.events[*index].involves(targets);
        let is_landmark = |index: &usize| {
            let key = (self.events[*index].channel, &*self.events[*index].text);
            self.first[&key] == *index && self.real_texts.contains(&key)
        };

        if let Action::StartSuite(_) = step.action {
            return Choice::default();
        }
        if !step.action.begins_fault() {
            let other = range().filter(is_message).find(involves_target);
            return Choice {
                other: other.or_else(|| range().find(is_message)),
                ..Choice::default()
            };
        }
        let messages = || range().filter(is_message).filter(involves_target);
        let anchor = messages().next_back();
        let landmark = match anchor {
            Some(_) => messages().rfind(is_landmark),
            // The target is idle, so the others must show how far the run has come.
            None => range().rfind(is_landmark),
        };
        let after = anchor.or(landmark).map_or(start, |index| index + 1);
        let mut lines = (after..step.position).filter(involves_target);
        Choice {
            landmark,
            anchor,
            other: lines.rfind(|index| self.has_real_shape(&self.events[*index])),
        }
    }

    fn has_real_shape(&self, event: &Event) -> bool {
        self.real_shapes.contains(&(event.channel, event.shape()))
    }
}

/// The indexes of the events that become cues.
#[derive(Default)]
struct Choice {
    landmark: Option<usize>,
    anchor: Option<usize>,
    other: Option<usize>,
}

/// A trigger that waits in a real run.
#[derive(Debug, Default)]
pub(crate) struct Armed {
    trigger: Trigger,
    /// The index of the next event to look at.
    cursor: usize,
    /// When the previous cue or action was done.
    pub(crate) since: Duration,
    /// The containers whose messages must be held.
    pub(crate) fence: NodeSet,
    pub(crate) has_missed_cue: bool,
}

impl Armed {
    /// Only the events from `cursor` on count, unless the trigger has a landmark.
    pub(crate) fn new(trigger: Trigger, cursor: usize) -> Self {
        let has_landmark = trigger.cues.first().is_some_and(|cue| cue.is_landmark);
        Self { trigger, cursor: if has_landmark { 0 } else { cursor }, ..Self::default() }
    }

    /// Looks at the new events of a run. Returns whether a cue has come.
    pub(crate) fn advance(&mut self, events: &[Event]) -> bool {
        let before = self.trigger.cues.len();
        for event in &events[self.cursor..] {
            let Some(cue) = self.trigger.cues.first_mut() else { break };
            if cue.matches(event) {
                cue.occurrence -= 1;
                if cue.occurrence == 0 {
                    self.pass_cue(event.at);
                }
            }
        }
        self.cursor = events.len();
        self.trigger.cues.len() < before
    }

    fn pass_cue(&mut self, at: Duration) {
        self.since = self.since.max(at);
        if self.trigger.cues.remove(0).closes_fence {
            self.fence = self.trigger.targets;
        }
    }

    /// How much longer to wait at most. `None` if the action is due.
    pub(crate) fn remaining(&mut self, now: Duration) -> Option<Duration> {
        if self.trigger.cues.first().is_some_and(|cue| self.since + cue.patience < now) {
            self.has_missed_cue = true;
            self.pass_cue(now);
        }
        let wait = self.trigger.cues.first().map_or(self.trigger.delay, |cue| cue.patience);
        (self.since + wait).checked_sub(now)
    }
}

#[cfg(test)]
mod tests {
    use protosim_engine::engine::NodeIndex;

    use super::*;
    use crate::event::Link;

    const WORKER: NodeIndex = NodeIndex::new(0);

    fn messages(texts: &str) -> Vec<Event> {
        let channel = Channel::Message(Link { from: NodeIndex::new(1), to: WORKER });
        texts
            .split(", ")
            .map(|text| Event { at: Duration::ZERO, channel, text: text.into() })
            .collect()
    }

    /// Plans a kill after the `simulated` messages.
    fn armed(simulated: &str, control: &str) -> Armed {
        let events = messages(simulated);
        let action = Action::Kill(NodeSet::only(WORKER));
        let step = Step { at: Duration::ZERO, position: events.len(), action };
        Armed::new(Planner::new(&events, &messages(control)).trigger(None, &step), 0)
    }

    /// The number of `real` messages that pass before the fence closes.
    fn passing(mut armed: Armed, real: &str) -> Option<usize> {
        let real = messages(real);
        (0..=real.len()).find(|count| {
            armed.advance(&real[..*count]);
            !armed.fence.is_empty()
        })
    }

    #[test]
    fn extra_polls_do_not_move_a_fault() {
        let armed = armed("ok, job 1, ok, job 2, ok", "ok, job 1, job 2, job 3");
        assert_eq!(passing(armed, "ok, ok, ok, job 1, ok, job 2, ok, job 3"), Some(7));
    }

    #[test]
    fn random_ids_are_counted_by_their_shape() {
        let armed = armed("idle, job a7, job b8", "idle, job c9, job d0");
        assert_eq!(passing(armed, "idle, idle, job e1, idle, job f2, job a3"), Some(5));
    }

    #[test]
    fn encrypted_messages_are_only_counted() {
        assert_eq!(passing(armed("xq, zk", "vw, pj"), "mm, qr, tt"), Some(2));
    }

    #[test]
    fn missing_cue_is_skipped_and_reported() {
        let mut armed = armed("job 1", "job 1");
        assert!(armed.remaining(PATIENCE).is_some() && !armed.has_missed_cue);
        armed.remaining(2 * LONG_PATIENCE);
        assert!(armed.remaining(3 * LONG_PATIENCE).is_none() && armed.has_missed_cue);
    }
}
