//! Reduces a run to the *abstract states* that it visits, which guide a search.
//!
//! Exact states never repeat, because terms and log positions only grow. An abstract state keeps
//! what a protocol's author would call a situation, such as "a server that is catching up gets a
//! vote request from a newer term, and grants it". It is made of:
//!
//! - The *traits* of a server: that it leads, each field that is true, the words of each text, and
//!   each coverage mark that holds. All traits together are its *condition*.
//! - Its input, and the kinds of messages, writes and events with which it responds.
//! - Its numbers, but only as less than, equal to or greater than those of other servers, or than
//!   their earlier values. The first number is taken for a term or a view.
//!
//! The fields are those of [`NodeView::abstract_state`]. A step visits one small state for each
//! [`Aspect`], rather than a single large one. A search can then afford to return to each state many
//! times. Mallory (Meng et al., CCS 2023) and Go-Explore (Ecoffet et al., 2021) use the same idea.

use std::cmp::Ordering;

use super::{Listener, NodeView, Notice, Stimulus};
use crate::engine::random::mix;
use crate::engine::{NodeIndex, Time};
use crate::fields::{Fields, Value};

/// The states of each aspect are hashed to this many numbers. A collision makes two count as one.
const STATES_PER_ASPECT: usize = 1 << 17;

/// How many letters of a text count. A longer text is likely to be a list, which has no limit.
const LETTERS_MAX: usize = 24;

/// The condition of a server that is down.
const DOWN: u64 = 0;

/// How many faults a run without random faults may have, and still be almost calm.
const CALM_FAULTS_MAX: u32 = 2;

/// The part of a step that an abstract state describes.
#[derive(Clone, Copy, Debug)]
enum Aspect {
    /// An input, the response to it, and the numbers that it has changed.
    Response,
    /// One trait of a server, an input, and the messages that the server sends.
    Trait,
    /// The condition of a server.
    Condition,
    /// One trait of each of two servers, and which of them has the later term.
    Pair,
    /// A message, and the numbers in which its receiver is behind or ahead of its sender.
    Lag,
    /// The numbers in which a server is behind any other, and those in which the leaders are.
    Standing,
}

/// The number of an abstract state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StateId(usize);

impl StateId {
    /// The number of aspects.
    pub const ASPECTS: usize = Aspect::Standing as usize + 1;

    /// Each [`Self::index`] is below this one.
    pub const COUNT: usize = Self::ASPECTS * STATES_PER_ASPECT;

    /// The position of the state in a table of all.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0
    }

    /// Which part of a step the state describes, as a number below [`Self::ASPECTS`].
    #[must_use]
    pub const fn aspect(self) -> usize {
        self.0 / STATES_PER_ASPECT
    }
}

/// The first visit of an abstract state in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Visit {
    /// The abstract state.
    pub state: StateId,
    /// The server that has reached the state.
    pub server: NodeIndex,
    /// The time of the step in which the state was reached.
    pub at: Time,
    /// The number of events up to that step.
    pub events: u64,
}

/// The abstract states of one run, and when the steps of its scenario began.
#[derive(Clone, Debug, Default)]
pub struct Visits {
    /// The states that the run has reached while faults could happen, in their order.
    pub under_faults: Vec<Visit>,
    /// The states that the run has reached only after the faults had stopped.
    pub in_recovery: Vec<StateId>,
    /// The index of each step of the scenario that has begun, and the time.
    pub begun: Vec<(usize, Time)>,
}

/// A server after its last step.
#[derive(Clone, Debug, Default)]
struct Server {
    condition: u64,
    traits: Vec<u64>,
    leads: bool,
    numbers: Vec<u64>,
}

impl Server {
    /// How its first number compares with that of `other`.
    fn compare_terms(&self, other: &Self) -> u64 {
        compare(self.numbers.get(..1).unwrap_or_default(), &other.numbers)
    }
}

/// The step that a node is taking.
#[derive(Clone, Copy, Debug, Default)]
struct Step {
    input: u64,
    sender: Option<NodeIndex>,
    /// A bit for each kind of message that the node has sent.
    messages: u64,
    /// A bit for each zone of the node's disk to which the node has written.
    writes: u64,
    /// A bit for each kind of event that the node has reported.
    events: u64,
    /// Tells events of one kind apart, such as the reasons for ignoring a message.
    detail: u64,
    /// A bit for each coverage mark that holds afterwards.
    marks: u64,
}

/// Collects the first visit of each state.
#[derive(Debug)]
struct Collector {
    visits: Visits,
    /// A bit for each state that the run has visited.
    visited: Vec<u64>,
    now: Time,
    /// The server that is taking a step.
    server: NodeIndex,
    events: u64,
    /// Whether packets and disks also fail at random.
    has_random_faults: bool,
    faults: u32,
    have_faults_stopped: bool,
}

impl Collector {
    fn visit(&mut self, aspect: Aspect, parts: &[u64]) {
        // A system may promise more in an almost calm run, such as a fast failover. So a state
        // counts again if such a run reaches it.
        let is_calm = !self.has_random_faults && self.faults <= CALM_FAULTS_MAX;
        let hash = parts.iter().fold(u64::from(is_calm), |hash, part| combine(hash, *part));
        let offset = usize::try_from(hash % STATES_PER_ASPECT as u64).expect("a small number");
        let state = StateId(aspect as usize * STATES_PER_ASPECT + offset);

        let word = &mut self.visited[state.index() / 64];
        if *word & bit(state.index()) != 0 {
            return;
        }
        *word |= bit(state.index());
        if self.have_faults_stopped {
            self.visits.in_recovery.push(state);
        } else {
            let Self { server, now, events, .. } = *self;
            self.visits.under_faults.push(Visit { state, server, at: now, events });
        }
    }
}

/// A listener that collects the [`Visits`] of a run.
#[derive(Debug)]
pub struct AbstractStates {
    collector: Collector,
    servers: Vec<Server>,
    step: Step,
    /// The server of the last step, as it was before.
    before: Server,
    /// The fields of that server. Each step reuses their memory.
    fields: Fields,
}

impl AbstractStates {
    /// A listener for a cluster with this many servers. A run `has_random_faults` if packets or
    /// disks fail at some rate.
    #[must_use]
    pub fn new(servers: u8, has_random_faults: bool) -> Self {
        let collector = Collector {
            visits: Visits::default(),
            visited: vec![0; StateId::COUNT / 64],
            now: Time::ZERO,
            server: NodeIndex::new(0),
            events: 0,
            has_random_faults,
            faults: 0,
            have_faults_stopped: false,
        };
        Self {
            collector,
            servers: vec![Server::default(); servers.into()],
            step: Step::default(),
            before: Server::default(),
            fields: Fields::default(),
        }
    }

    /// The result, after the run.
    #[must_use]
    pub fn into_visits(self) -> Visits {
        self.collector.visits
    }

    /// Reads the fields of a server that has taken a step.
    fn inspect(&mut self, node: NodeIndex, view: &dyn NodeView) {
        self.fields.clear();
        view.abstract_state(&mut self.fields);

        let server = &mut self.servers[node.index()];
        std::mem::swap(server, &mut self.before);
        server.leads = view.is_leader();
        server.numbers.clear();
        server.traits.clear();
        if server.leads {
            server.traits.push(0);
        }
        for (position, (_, value)) in (1..).zip(self.fields.iter()) {
            match value {
                Value::Bool(false) => {}
                Value::Bool(true) => server.traits.push(position),
                Value::Text(text) => server.traits.push(combine(position, hash_of_letters(text))),
                Value::Number(number) => server.numbers.push(*number),
            }
        }
        let mut marks = self.step.marks;
        while marks != 0 {
            server.traits.push(!u64::from(marks.trailing_zeros()));
            marks &= marks - 1;
        }
        server.condition = server.traits.iter().fold(DOWN + 1, |hash, part| combine(hash, *part));
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, view: &dyn NodeView) {
        self.inspect(node, view);
        let Self { collector, servers, before, .. } = self;
        (collector.now, collector.server) = (now, node);
        let Step { input, sender, messages, writes, events, detail, .. } = self.step;
        let server = &servers[node.index()];
        let sender = sender.and_then(|sender| servers.get(sender.index()));

        let changes = compare(&server.numbers, &before.numbers);
        collector.visit(Aspect::Response, &[input, messages, writes, events, detail, changes]);
        let term = sender.map_or(0, |sender| before.compare_terms(sender));
        for one in &server.traits {
            collector.visit(Aspect::Trait, &[*one, input, messages, detail, term]);
        }
        if let Some(sender) = sender {
            let lag = compare(&before.numbers, &sender.numbers);
            collector.visit(Aspect::Lag, &[input, messages, before.leads.into(), lag]);
        }

        let has_new_condition = server.condition != before.condition;
        if has_new_condition {
            collector.visit(Aspect::Condition, &[server.condition]);
            for (index, other) in servers.iter().enumerate() {
                if index != node.index() {
                    let term = server.compare_terms(other);
                    for mine in &server.traits {
                        for theirs in &other.traits {
                            collector.visit(Aspect::Pair, &[*mine, *theirs, term]);
                        }
                    }
                }
            }
        }
        if has_new_condition || changes != 0 {
            let leaders = || servers.iter().filter(|other| other.leads);
            let standing = [
                lags(server, servers),
                server.leads.into(),
                leaders().count().min(2) as u64,
                leaders().fold(0, |all, leader| all | lags(leader, servers)),
                servers.iter().any(|other| other.condition == DOWN).into(),
            ];
            collector.visit(Aspect::Standing, &standing);
        }
    }

    const fn is_server(&self, node: NodeIndex) -> bool {
        node.index() < self.servers.len()
    }
}

impl Listener for AbstractStates {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn run_begins(&mut self) {
        if self.collector.events > 0 {
            let servers = u8::try_from(self.servers.len()).expect("it came from a byte");
            *self = Self::new(servers, self.collector.has_random_faults);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are no part of a step")]
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        match notice {
            Notice::EventBegins(number, _) => self.collector.events = number,
            Notice::PacketDelivered(packet) => {
                let input = packet.name.kind.into();
                self.step = Step { input, sender: Some(packet.name.from), ..Step::default() };
            }
            Notice::Stimulus(_, stimulus) => {
                self.step = Step { input: input_of(stimulus), ..Step::default() };
            }
            Notice::PacketSent(packet) => self.step.messages |= bit(packet.name.kind.into()),
            Notice::WriteStarted(write, _) => self.step.writes |= bit(write.zone.index()),
            Notice::Event(node, event) if self.is_server(node) => {
                self.step.events |= bit(event.kind().into());
                if let Some(key) = event.repeat_key() {
                    self.step.detail = key.wrapping_add(1);
                }
            }
            Notice::Marks(marks) => self.step.marks = marks,
            Notice::AfterStep(node, view) if self.is_server(node) => {
                self.after_step(now, node, view);
            }
            Notice::NodeCrashed(node, _) if self.is_server(node) => {
                let server = &mut self.servers[node.index()];
                (server.condition, server.leads) = (DOWN, false);
                server.traits.clear();
            }
            Notice::StepBegins(step, _) => self.collector.visits.begun.push((step, now)),
            Notice::FaultBegins(..) => self.collector.faults += 1,
            Notice::FaultsStop(_) => self.collector.have_faults_stopped = true,
            _ => {}
        }
    }
}

/// A bit for each number of `server` that is greater on one of the `servers`.
fn lags(server: &Server, servers: &[Server]) -> u64 {
    let mut lags = 0;
    for (index, number) in server.numbers.iter().enumerate() {
        if servers.iter().any(|other| other.numbers.get(index) > Some(number)) {
            lags |= bit(index);
        }
    }
    lags
}

/// A number for each kind of stimulus, above those of messages.
const fn input_of(stimulus: Stimulus) -> u64 {
    let kind = match stimulus {
        Stimulus::Start => 0,
        Stimulus::Command => 1,
        Stimulus::Drain => 2,
        Stimulus::Written { is_durable: true, .. } => 3,
        Stimulus::Written { is_durable: false, .. } => 4,
        Stimulus::Read => 5,
        Stimulus::Deadline => 6,
    };
    256 + kind
}

const fn bit(index: usize) -> u64 {
    1 << (index % 64)
}

const fn combine(hash: u64, part: u64) -> u64 {
    mix(hash.rotate_left(17) ^ part).wrapping_add(1)
}

/// How each number compares with the one at the same position, in two bits for each.
fn compare(numbers: &[u64], others: &[u64]) -> u64 {
    let mut orders = 0_u64;
    for (number, other) in numbers.iter().zip(others) {
        let order = match number.cmp(other) {
            Ordering::Equal => 0,
            Ordering::Less => 1,
            Ordering::Greater => 2,
        };
        orders = orders.rotate_left(2) ^ order;
    }
    orders
}

/// Leaves out digits, because a text such as `Follower { leader: 2 }` has numbers too.
fn hash_of_letters(text: &str) -> u64 {
    let letters = text.bytes().filter(u8::is_ascii_alphabetic).take(LETTERS_MAX);
    letters.fold(0, |hash, letter| hash.wrapping_mul(31).wrapping_add(letter.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Raft {
        term: u64,
        role: &'static str,
    }

    impl NodeView for Raft {
        fn state_text(&self) -> Option<String> {
            None
        }

        fn inspect(&self, fields: &mut Fields) {
            fields.add("term", self.term);
            fields.add("role", self.role);
        }

        fn role_text(&self) -> String {
            String::new()
        }
    }

    /// The states of two servers whose timers fire in turn, with these terms and roles.
    fn states(steps: [(u64, &'static str); 2]) -> Vec<StateId> {
        let mut listener = AbstractStates::new(2, true);
        for (node, (term, role)) in NodeIndex::first(2).zip(steps) {
            listener.notify(Time::ZERO, Notice::Stimulus(node, Stimulus::Deadline));
            listener.notify(Time::ZERO, Notice::AfterStep(node, &Raft { term, role }));
        }
        listener.into_visits().under_faults.iter().map(|visit| visit.state).collect()
    }

    #[test]
    fn numbers_count_only_by_their_order() {
        let behind = states([(1, "Follower"), (2, "Follower")]);
        assert_eq!(behind, states([(40, "Follower"), (97, "Follower")]));
        assert_ne!(behind, states([(2, "Follower"), (2, "Follower")]));
    }

    #[test]
    fn texts_count_without_their_digits() {
        let follows = states([(1, "Follower(1)"), (1, "Leader")]);
        assert_eq!(follows, states([(1, "Follower(20)"), (1, "Leader")]));
        assert_ne!(follows, states([(1, "Candidate"), (1, "Leader")]));
    }

    #[test]
    fn no_branch_can_begin_after_the_faults_have_stopped() {
        let mut listener = AbstractStates::new(1, true);
        listener.notify(Time::ZERO, Notice::FaultsStop(crate::engine::NodeSet::first(1)));
        let server = Raft { term: 1, role: "Leader" };
        listener.notify(Time::ZERO, Notice::AfterStep(NodeIndex::new(0), &server));
        let visits = listener.into_visits();
        assert!(visits.under_faults.is_empty());
        assert!(!visits.in_recovery.is_empty());
    }
}
