//! Fault patterns that are timed to hit work in progress: they wait for a reply, a file change, an
//! election or an administrative command.
//!
//! Each seed draws a [`Theme`], which decides how many patterns it gets. The two numbers in each call
//! of [`Plan::push_for`] bound the length of a fault, in percent of the cluster's timeout.
//!
//! A pattern appends *steps* to the scenario. Each is a fault that waits for its *gate*, a time or
//! the previous step, and then for its trigger `on`. A server *stops* by a kill, a `SIGTERM` or a
//! power loss. *Operators* send the administrative commands.

use protosim_cluster::config::{FaultKind, FaultMix};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::plan::CRASH_POINT;
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger, WorldEventName};

use crate::nemesis::{EVEN_PPM, Plan, Theme, apart, event, small};

type Pattern = fn(&mut Plan<'_>);

/// Each pattern with its weight.
const PATTERNS: [(u32, Pattern); 9] = [
    (9, |plan| plan.cut_off()),
    (6, |plan| plan.handovers()),
    (1, |plan| plan.stall()),
    (2, |plan| plan.brief_stalls()),
    (2, |plan| plan.lost_reply()),
    (2, |plan| plan.after_reply()),
    (2, |plan| plan.at_crash_points()),
    (2, |plan| plan.interrupted_recovery()),
    (2, |plan| plan.at_any_time()),
];

/// How many patterns are tried for one that fits the cluster and its file.
const ATTEMPTS: usize = 16;

/// The share of focused runs of programs with stops at renames.
const RENAMES_PPM: u32 = 300_000;

/// The share of runs with a wrong clock, and its greatest error.
const CLOCK_JUMP_PPM: u32 = 100_000;
const CLOCK_JUMP_MAX: Span = Span::from_secs(86_400);

impl Plan<'_> {
    /// Adds the patterns of a theme. With `boot`, the run begins before the servers' first start.
    pub(super) fn patterns(&mut self, theme: Theme, boot: bool) {
        if theme != Theme::Storm {
            self.steps.clear();
        }
        if boot && self.has_elections() && self.stream.chance_ppm(EVEN_PPM) {
            self.lost_initial_member();
        } else if boot {
            let latest = self.config.timeout.min(self.duration).as_ns();
            let at = self.stream.magnitude(100_000, latest);
            let node = self.server();
            let step = Step::at(Time::from_ns(at), self.stop(node));
            self.push_for(step, 2, 200, "a server stops during its first start");
        }

        match theme {
            Theme::Races => return self.brief_stalls(),
            Theme::Operators => return self.after_commands(),
            Theme::Focus | Theme::Storm => {}
        }
        let count = if theme == Theme::Storm { 2 } else { *self.stream.pick(&[1, 1, 2]) };
        for _ in 0..count {
            let before = self.steps.len();
            for _ in 0..ATTEMPTS {
                self.stream.pick_weighted(&PATTERNS)(self);
                if self.steps[before..].iter().any(|step| FaultKind::of(&step.action).is_some()) {
                    break;
                }
                // The test does not allow this pattern, which may have left steps that only wait.
                self.steps.truncate(before);
            }
        }

        if self.stream.chance_ppm(EVEN_PPM) {
            self.upgrade();
        }
    }

    /// The servers that have another version restart with it, one after the other. Some return.
    fn upgrade(&mut self) {
        let mut nodes: Vec<_> = NodeIndex::first(self.names.servers).collect();
        nodes.retain(|node| !self.config.machines[node.index()].upgrade.is_empty());
        self.stream.shuffle(&mut nodes);
        let slot = self.duration.as_ns() / (nodes.len() as u64 + 1);
        let mut at = 0;
        for node in nodes {
            at += self.stream.within(slot / 2, slot);
            let step = Step::at(Time::from_ns(at), Fault::Upgrade { node: self.names.name(node) });
            self.push_for(step, 10, 100, "a rolling upgrade");
            if self.config.machines[node.index()].rolls_back && self.stream.chance_ppm(EVEN_PPM) {
                let later = Time::from_ns(self.stream.within(at + slot / 2, at + slot));
                let step = Step::at(later, Fault::Upgrade { node: self.names.name(node) });
                self.push_for(step, 10, 100, "a rollback");
            }
        }
    }

    /// Whether the others can replace a leader, and log that.
    fn has_elections(&self) -> bool {
        self.names.servers >= 3
            && self.config.servers().iter().any(|server| server.leader.is_some())
    }

    /// The first leader of a new cluster is gone before the others have heard of it. They may
    /// bootstrap the cluster again.
    fn lost_initial_member(&mut self) {
        let leader = Selector::new("leader");
        let mut step = Step::on(event("Leads", 1, None), apart(leader.clone()));
        if self.stream.chance_ppm(EVEN_PPM) {
            self.wait_for(Gate::Start, event("Leads", 1, None));
            let on = event(CRASH_POINT, self.stream.magnitude(1, 15), Some(leader.clone()));
            step = Step { on: Some(on), ..Step::after(Span::ZERO, self.stop(leader)) };
        }
        self.push_for(step, 200, 700, "the first leader fails immediately");
    }

    /// The wall clock of one server is wrong by more than any timeout. The jumps of
    /// the swarm are mostly too short to end a lease.
    pub(super) fn clock_jump(&mut self) {
        if !self.config.faults.clock_jumps || !self.stream.chance_ppm(CLOCK_JUMP_PPM) {
            return;
        }
        let least = self.config.timeout.times(2).min(CLOCK_JUMP_MAX);
        let by = Span::from_ns(self.stream.magnitude(least.as_ns(), CLOCK_JUMP_MAX.as_ns()));
        let node = self.leader_or_any();
        let at = self.stream.below(self.duration.as_ns());
        let is_ahead = self.stream.chance_ppm(EVEN_PPM);
        let fault =
            if is_ahead { Fault::WallAhead { node, by } } else { Fault::WallBack { node, by } };
        let why = "a wall clock is wrong".to_owned();
        self.push(Step { why, ..Step::at(Time::from_ns(at), fault) });
    }

    /// The extra faults of the `protocol` mix. Replication hides the basic mistakes of a new protocol
    /// from most others. Clients begin their bursts at multiples of `round`.
    pub(super) fn basic_faults(&mut self, round: Span) {
        let duration = self.duration.as_ns();
        match self.stream.below(10) {
            0..2 => {
                let at = Time::from_ns(self.stream.within(duration / 8, duration));
                let fault = Fault::PowerLoss { nodes: Selector::new("replicas") };
                self.push_for(Step::at(at, fault), 2, 50, "all servers lose power");
            }
            2..5 => self.before_bursts(round),
            _ => {}
        }
    }

    /// The leader restarts before anyone has missed it, and gets requests in its first moments.
    fn before_bursts(&mut self, round: Span) {
        let timeout = self.config.timeout.as_ns();
        let round = round.as_ns();
        let rounds = self.duration.as_ns().checked_div(round).unwrap_or(0).min(8);
        for burst in (1..rounds).map(|number| number * round) {
            let lead = self.stream.magnitude(200_000, 4_000_000);
            let down = self.stream.magnitude(timeout / 100, timeout / 10);
            let Some(at) = burst.checked_sub(lead + down) else { continue };
            let step = Step::at(Time::from_ns(at), self.stop(Selector::new("leader")));
            let why = "the leader restarts just before requests".to_owned();
            self.push(Step { lasts: StepDuration::For(Span::from_ns(down)), why, ..step });
        }
    }

    /// A server loses its peers for longer than they wait. It may also stand still meanwhile, and
    /// so wake up in the belief that it leads.
    fn cut_off(&mut self) {
        if self.names.servers == 1 {
            return;
        }
        let node = self.leader_or_any();
        let duration = self.duration.as_ns();
        let at = Time::from_ns(self.stream.within(duration / 50, duration / 6));
        let percent = self.stream.within(200, 700);
        let why = "a server loses its peers, but not its clients";
        self.push_for(Step::at(at, apart(node.clone())), percent, percent, why);
        if self.stream.chance_ppm(EVEN_PPM) {
            // A system with leases may rely on its monotonic clock, which stops in a sleep.
            let has_clocks = self
                .config
                .servers()
                .iter()
                .all(|server| server.faults.contains(&FaultKind::Clock));
            let is_asleep = self.stream.chance_ppm(EVEN_PPM) && has_clocks;
            let fault = if is_asleep { Fault::Sleep { node } } else { Fault::Pause { node } };
            let most = percent.min(400);
            self.push_for(Step::at(at, fault), most * 2 / 3, most, "it is paused");
        }
    }

    /// Leader after leader loses its peers, each one after its first few packets, and returns when
    /// another one is elected. So the unfinished work of several terms meets. A leader that still
    /// hears the others also gets their replies to those packets.
    fn handovers(&mut self) {
        if !self.has_elections() {
            return;
        }
        let config = self.config;
        let leader = Selector::new("leader");
        let elected = event("Leads", 1, None);
        let lasts = StepDuration::UntilOrFor(elected.clone(), config.timeout.times(7));
        let at = Time::from_ns(self.stream.below(self.duration.as_ns() / 8));
        let from = leader.clone();
        let to = Selector::new("replicas");
        let hears = self.stream.below(3) > 0;
        let fault = if hears { Fault::Cut { from, to } } else { apart(leader.clone()) };

        let mut step = Step::at(at, fault.clone());
        for round in (0..*self.stream.pick(&[2, 3, 3, 3, 4, 5])).rev() {
            let why = "the leader loses its peers".to_owned();
            self.push(Step { lasts: lasts.clone(), why, ..step });
            step = Step::after(Span::ZERO, fault.clone());
            step.on = Some(elected.clone());
            if round > 0 && self.stream.chance_ppm(EVEN_PPM) {
                self.wait_for(Gate::After(Span::ZERO), elected.clone());
                let nth = small(self.stream.magnitude(1, 15));
                let node = Some(leader.clone());
                let sent = Trigger::first(WorldEventName::Sent, "Data");
                step.on = Some(Trigger { nth, node, ..sent });
            }
        }
    }

    /// One thread stands still while a server works on a request. The server may stop meanwhile.
    fn stall(&mut self) {
        let Some((node, on)) = self.request() else { return };
        let timeout = self.config.timeout.as_ns();
        let after = small(self.stream.magnitude(1, 20) - 1);
        let span = Span::from_ns(self.stream.magnitude(timeout / 100, timeout * 3));
        let why = "a thread stalls".to_owned();
        let before = self.steps.len();
        let fault = Fault::stall(node.clone(), after, span, None);
        self.push(Step { why, ..Step::on(on, fault) });
        if self.steps.len() > before && self.stream.chance_ppm(EVEN_PPM) {
            let gap = Span::from_ns(self.stream.below(span.as_ns())).min(self.duration);
            let step = Step::after(gap, self.stop(node));
            self.push_for(step, 2, 200, "its server stops");
        }
    }

    /// A server gets a request, but its reply is lost. So the sender cannot know what has happened.
    fn lost_reply(&mut self) {
        let Some((node, on)) = self.request() else { return };
        let before = self.steps.len();
        let step = Step::on(on, Fault::Cut { from: node.clone(), to: Selector::all() });
        if self.stream.chance_ppm(EVEN_PPM) {
            return self.push_for(step, 100, 500, "a reply is lost");
        }
        self.push_for(step, 10, 50, "a reply is lost");
        if self.steps.len() > before {
            let gap = Span::from_us(self.stream.magnitude(100, 50_000)).min(self.duration);
            let step = Step::after(gap, self.stop(node));
            self.push_for(step, 2, 200, "its server stops");
        }
    }

    /// A server stops at the moment at which a reply has left it.
    fn after_reply(&mut self) {
        for _ in 0..self.stream.within(1, 3) {
            let Some((node, on)) = self.request() else { return };
            let step = Step::on(Trigger { moment: WorldEventName::Sent, ..on }, self.stop(node));
            self.push_for(step, 2, 50, "a server stops just after a reply");
        }
    }

    /// A server stops after commands of operators, whose work may go on in the background: at one
    /// of its next changes of files, soon, or when it has been idle.
    fn after_commands(&mut self) {
        let timeout = self.config.timeout.as_ns();
        let duration = self.duration.as_ns();
        let mut gate = Gate::Start;
        for _ in 0..self.stream.within(2, 6) {
            let nth = self.stream.within(1, 2);
            let node = self.leader_or_any();
            self.wait_for(gate, event("Commanded", nth, None));
            let mut step = Step::after(Span::ZERO, self.stop(node.clone()));
            let gap = match self.stream.below(5) {
                0 | 1 => {
                    step.on = Some(event(CRASH_POINT, self.stream.magnitude(1, 63), Some(node)));
                    0
                }
                2 | 3 => self.stream.magnitude(timeout / 200, timeout / 2),
                _ => self.stream.below(duration / 3),
            };
            step.gate = Gate::After(Span::from_ns(gap.min(duration)));
            self.push_for(step, 2, 20, "a server stops after an admin command");
            gate = Gate::After(Span::ZERO);
        }
    }

    /// Servers stop right after a write or a rename, or in the middle of a sync.
    fn at_crash_points(&mut self) {
        for _ in 0..self.stream.within(1, 3) {
            let node = self.server();
            let at = self.stream.below(self.duration.as_ns() * 3 / 4);
            let on = event(CRASH_POINT, self.stream.magnitude(1, 63), Some(node.clone()));
            let step = Step { on: Some(on), ..Step::at(Time::from_ns(at), self.stop(node)) };
            self.push_for(step, 2, 100, "a server stops while it changes a file");
        }
    }

    /// A server stops, and stops again at one of the first changes of each next start.
    fn interrupted_recovery(&mut self) {
        let node = self.server();
        let duration = self.duration.as_ns();
        let at = Time::from_ns(self.stream.within(duration / 8, duration * 3 / 4));
        let step = Step::at(at, self.stop(node.clone()));
        self.push_for(step, 2, 50, "a server stops");
        for _ in 0..self.stream.within(1, 2) {
            self.wait_for(Gate::After(Span::ZERO), event("Started", 1, Some(node.clone())));
            let on = event(CRASH_POINT, self.stream.magnitude(1, 15), Some(node.clone()));
            let step = Step { on: Some(on), ..Step::after(Span::ZERO, self.stop(node.clone())) };
            self.push_for(step, 2, 50, "it stops again during its recovery");
        }
    }

    /// A server stops at a rename, and at the same one after each restart. So a compaction or the
    /// rotation of a log meets the remains of the last one.
    pub(super) fn interrupted_compactions(&mut self) {
        // Services in Rust restart quickly, so they can afford more stops.
        let (ppm, least, most) = if self.config.faults.mix != FaultMix::Protocol {
            (RENAMES_PPM, 1, 3)
        } else {
            (EVEN_PPM, 2, 5)
        };
        if !self.stream.chance_ppm(ppm) {
            return;
        }
        let node = self.server();
        let nth = *self.stream.pick(&[1, 1, 1, 2, 3]);
        let mut gate = Gate::Start;
        for _ in 0..self.stream.within(least, most) {
            let step = Step::on(event("Renamed", nth, Some(node.clone())), self.stop(node.clone()));
            self.push_for(Step { gate, ..step }, 2, 10, "a server stops just after a rename");
            gate = Gate::After(Span::ZERO);
        }
    }

    /// One server stops, or all do. That is mostly while the clients are idle.
    fn at_any_time(&mut self) {
        let at = Time::from_ns(self.stream.below(self.duration.as_ns()));
        let is_all = self.stream.chance_ppm(EVEN_PPM);
        let node = if is_all { Selector::new("replicas") } else { self.leader_or_any() };
        let fault = self.stop(node);
        self.push_for(Step::at(at, fault), 2, 200, "servers stop");
    }

    /// A server, and the moment at which it gets one of the first requests of a client or a peer.
    fn request(&mut self) -> Option<(Selector, Trigger)> {
        let node = self.server();
        if self.names.clients == 0 {
            return None;
        }
        let number = self.names.node(&node)?.number();
        let servers = &self.config.load.servers;
        let peer = servers.contains(&number).then(|| Selector::new("clients"));
        let share = self.requests.div_ceil(small(servers.len().max(1) as u64));
        let nth = small(self.stream.within(1, share.max(1).into()));
        let on = Trigger::first(WorldEventName::Delivered, "Data");
        Some((node.clone(), Trigger { nth, node: Some(node), peer, ..on }))
    }
}
