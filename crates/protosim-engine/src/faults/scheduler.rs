//! Determines when the steps of a plan are due.

use std::collections::BTreeSet;

use serde::Serialize;

use super::plan::{Gate, Plan, PlanError, Settled, Trigger};
use super::random_key::random_key;
use super::selector::{Resolver, Selector, TriggerContext};
use crate::engine::process::identity_of_text;
use crate::engine::random::{Keyed, Seed};
use crate::engine::{
    BreakpointHit, BreakpointId, Kinds, NodeSet, Observation, Observer, Pattern, Process, Span,
    Stop, Time, World, WorldEvent,
};

/// The reason why [`Scheduler::run_until`] returned.
#[derive(Clone, Debug)]
pub enum SchedulerEvent {
    /// This step is due.
    Begin(usize, TriggerContext),
    /// The duration of this step is over.
    End(usize),
    /// A breakpoint of the driver was hit.
    BreakpointHit(BreakpointHit),
    /// The world stopped for another reason than [`Stop::BreakpointHit`].
    Stopped(Stop),
}

/// Schedules the steps of a plan.
///
/// Waiting steps cost almost nothing. They are breakpoints of the world or timers in an ordered
/// set.
#[derive(Clone, Debug)]
pub struct Scheduler {
    steps: Vec<StepTriggers>,
    /// The timers by time, and by step at equal times.
    timers: BTreeSet<(Time, usize, TimerKind)>,
    waits: Vec<Wait>,
    settling: Vec<SettleWait>,
    keyed: Keyed,
    is_begun: bool,
}

/// A step that waits for a state of rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettleWait {
    /// The index of the step.
    pub step: usize,
    /// The state.
    pub settled: Settled,
    /// The start of the wait.
    pub since: Time,
}

/// The triggers of a step, with names resolved.
#[derive(Clone, Debug)]
struct StepTriggers {
    /// A hash of the action. It names the step's randomness, which must not change if another step
    /// is removed.
    name: u64,
    gate: Gate,
    on: Option<ResolvedTrigger>,
    /// The step ends after this time or at the event `until`, whichever comes first.
    lasts: Option<Span>,
    until: Option<ResolvedTrigger>,
}

#[derive(Clone, Debug)]
struct ResolvedTrigger {
    moment: WorldEvent,
    kind: u8,
    node: Option<Selector>,
    peer: Option<Selector>,
    identity: Option<u64>,
    nth: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TimerKind {
    /// The gate of the step opens.
    Open,
    /// The duration of the step is over.
    End,
}

/// A trigger that a step waits for.
#[derive(Clone, Debug)]
struct Wait {
    watch: BreakpointId,
    step: usize,
    kind: TimerKind,
    trigger: ResolvedTrigger,
    /// The remaining occurrences, if the scheduler has to count them because selectors change over
    /// time.
    left: u32,
}

impl Scheduler {
    /// A scheduler for `plan` and processes `P`, before the start of a run.
    ///
    /// # Errors
    /// If a step waits for an unknown kind: see [`Plan::check`].
    pub fn new<P: Process, A: Serialize>(plan: &Plan<A>, seed: Seed) -> Result<Self, PlanError> {
        let trigger = |on: &Trigger| {
            let (moment, kind) = on.kind_of(Kinds::of::<P>())?;
            Ok(ResolvedTrigger {
                moment,
                kind,
                node: on.node.clone(),
                peer: on.peer.clone(),
                identity: on.identity.or_else(|| on.text.as_deref().map(identity_of_text)),
                nth: on.nth.max(1),
            })
        };
        let mut steps = Vec::new();
        for step in &plan.steps {
            steps.push(StepTriggers {
                name: random_key(&step.action, Kinds::of::<P>()),
                gate: step.gate,
                until: step.lasts.trigger().map(trigger).transpose()?,
                lasts: step.lasts.span(),
                on: step.on.as_ref().map(trigger).transpose()?,
            });
        }
        Ok(Self {
            steps,
            timers: BTreeSet::new(),
            waits: Vec::new(),
            settling: Vec::new(),
            keyed: Keyed::new(seed, "occasion"),
            is_begun: false,
        })
    }

    /// Runs the world until a step is due or over, until `limit`, or until the world stops.
    ///
    /// If the action of a due step has no effect, [`Self::give_up`] must follow.
    pub fn run_until<P: Process, O: Observer<P>, R: Resolver<P, O>>(
        &mut self,
        world: &mut World<P, O>,
        limit: Time,
        resolver: &mut R,
    ) -> SchedulerEvent {
        if !self.is_begun {
            self.is_begun = true;
            self.begin(world);
        }
        loop {
            let timer = self.timers.first().copied().filter(|(time, ..)| *time <= limit);
            match world.run_until(timer.map_or(limit, |(time, ..)| time)) {
                Stop::BreakpointHit => {
                    let hit = world.take_hit().expect("the run stopped for a hit");
                    if let Some(due) = self.on_hit(world, hit, resolver) {
                        return due;
                    }
                }
                stop @ (Stop::Reached | Stop::Idle) => {
                    let Some(timer) = timer else { return SchedulerEvent::Stopped(stop) };
                    self.timers.remove(&timer);
                    if let Some(due) = self.on_timer(world, timer) {
                        return due;
                    }
                }
                stop @ (Stop::Observer | Stop::Budget | Stop::Flood | Stop::Panicked(_)) => {
                    return SchedulerEvent::Stopped(stop);
                }
            }
        }
    }

    /// Cancels the end of a step, because its action had no effect or it has ended already.
    pub fn give_up<P: Process, O: Observer<P>>(&mut self, world: &mut World<P, O>, step: usize) {
        self.timers.retain(|(_, other, kind)| (*other, *kind) != (step, TimerKind::End));
        self.waits.retain(|wait| {
            let stays = (wait.step, wait.kind) != (step, TimerKind::End);
            if !stays {
                world.remove_breakpoint(wait.watch);
            }
            stays
        });
    }

    /// Cancels all steps.
    pub fn disarm<P: Process, O: Observer<P>>(&mut self, world: &mut World<P, O>) {
        self.is_begun = true;
        self.timers.clear();
        self.settling.clear();
        for wait in self.waits.drain(..) {
            world.remove_breakpoint(wait.watch);
        }
    }

    /// Draws the rest of a run from another seed. Each timer of a step for which `moves` holds gets
    /// a new time, between `now` and twice as far as it was.
    pub fn reseed(&mut self, now: Time, seed: Seed, moves: &dyn Fn(usize) -> bool) {
        self.keyed = Keyed::new(seed, "occasion");
        let mut stream = seed.stream("timers");
        let moved = |(time, step, kind): (Time, usize, TimerKind)| {
            let wait = stream.within(0, time.since(now).times(2).as_ns());
            (if moves(step) { now.plus(Span::from_ns(wait)) } else { time }, step, kind)
        };
        self.timers = std::mem::take(&mut self.timers).into_iter().map(moved).collect();
    }

    /// Whether no step waits any more.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.is_begun && self.timers.is_empty() && self.waits.is_empty() && self.settling.is_empty()
    }

    /// The steps that wait for a state of rest. The driver must check it and call [`Self::settle`].
    #[must_use]
    pub fn settling(&self) -> &[SettleWait] {
        &self.settling
    }

    /// Opens the gate of a step that waited for a state of rest.
    pub fn settle(&mut self, step: usize, now: Time) {
        let before = self.settling.len();
        self.settling.retain(|settling| settling.step != step);
        assert!(self.settling.len() < before, "step {step} waits for nothing to settle");
        self.timer(now, step, TimerKind::Open);
    }

    fn begin<P: Process, O: Observer<P>>(&mut self, world: &mut World<P, O>) {
        for step in 0..self.steps.len() {
            match self.steps[step].gate {
                Gate::At(time) => self.timer(time.max(world.now()), step, TimerKind::Open),
                Gate::After(span) if step == 0 => {
                    self.timer(world.now().plus(span), step, TimerKind::Open);
                }
                Gate::Settled(settled) if step == 0 => {
                    self.settling.push(SettleWait { step, settled, since: world.now() });
                }
                Gate::After(_) | Gate::Settled(_) => {}
                Gate::Start => match self.steps[step].on.clone() {
                    Some(trigger) => self.wait(world, step, TimerKind::Open, trigger),
                    None => self.timer(world.now(), step, TimerKind::Open),
                },
            }
        }
    }

    fn timer(&mut self, time: Time, step: usize, kind: TimerKind) {
        self.timers.insert((time, step, kind));
    }

    fn wait<P: Process, O: Observer<P>>(
        &mut self,
        world: &mut World<P, O>,
        step: usize,
        kind: TimerKind,
        trigger: ResolvedTrigger,
    ) {
        let nodes = world.setup().nodes;
        let fixed = |selector: &Option<Selector>| match selector {
            Some(selector) => selector.fixed(nodes),
            None => Some(NodeSet::first(nodes)),
        };
        let (node, peer) = (fixed(&trigger.node), fixed(&trigger.peer));
        // The world counts occurrences if the selectors are fixed. Otherwise the scheduler checks
        // each one.
        let (nth, left) =
            if node.is_some() && peer.is_some() { (trigger.nth, 1) } else { (1, trigger.nth) };
        let watch = watch(world, &trigger, (node, peer), nth);
        self.waits.push(Wait { watch, step, kind, trigger, left });
    }

    fn on_timer<P: Process, O: Observer<P>>(
        &mut self,
        world: &mut World<P, O>,
        (_, step, kind): (Time, usize, TimerKind),
    ) -> Option<SchedulerEvent> {
        match kind {
            TimerKind::End => Some(self.end_step(world, step)),
            TimerKind::Open => match self.steps[step].on.clone() {
                Some(trigger) => {
                    self.wait(world, step, TimerKind::Open, trigger);
                    None
                }
                None => Some(self.begin_step(world, step, None)),
            },
        }
    }

    fn on_hit<P: Process, O: Observer<P>, R: Resolver<P, O>>(
        &mut self,
        world: &mut World<P, O>,
        hit: BreakpointHit,
        resolver: &mut R,
    ) -> Option<SchedulerEvent> {
        let Some(place) = self.waits.iter().position(|wait| wait.watch == hit.watch) else {
            return Some(SchedulerEvent::BreakpointHit(hit));
        };
        let context = self.context(self.waits[place].step, Some(hit.observation));
        let wait = &mut self.waits[place];
        let nodes = world.setup().nodes;
        // The world has checked fixed selectors.
        let mut is_meant = |selector: &Option<Selector>, node| match selector {
            Some(selector) if selector.fixed(nodes).is_none() => {
                selector.resolve(world, &context, resolver).contains(node)
            }
            Some(_) | None => true,
        };
        let is_meant = is_meant(&wait.trigger.node, hit.observation.node)
            && hit.observation.peer.is_none_or(|peer| is_meant(&wait.trigger.peer, peer));
        if is_meant {
            wait.left -= 1;
        }
        if wait.left > 0 {
            let all = Some(NodeSet::first(nodes));
            let fixed = |selector: &Option<Selector>| {
                selector.as_ref().and_then(|one| one.fixed(nodes)).or(all)
            };
            wait.watch = watch(
                world,
                &wait.trigger,
                (fixed(&wait.trigger.node), fixed(&wait.trigger.peer)),
                1,
            );
            return None;
        }
        let Wait { step, kind, .. } = self.waits.swap_remove(place);
        match kind {
            TimerKind::Open => Some(self.begin_step(world, step, Some(hit.observation))),
            TimerKind::End => Some(self.end_step(world, step)),
        }
    }

    fn context(&self, step: usize, observation: Option<Observation>) -> TriggerContext {
        TriggerContext { observation, dice: self.keyed.dice(self.steps[step].name, 0) }
    }

    /// Begins a step, and opens the gate of the next one if it follows this step.
    fn begin_step<P: Process, O: Observer<P>>(
        &mut self,
        world: &mut World<P, O>,
        step: usize,
        observation: Option<Observation>,
    ) -> SchedulerEvent {
        let now = world.now();
        match self.steps.get(step + 1).map(|next| next.gate) {
            Some(Gate::After(span)) => self.timer(now.plus(span), step + 1, TimerKind::Open),
            Some(Gate::Settled(settled)) => {
                self.settling.push(SettleWait { step: step + 1, settled, since: now });
            }
            Some(Gate::Start | Gate::At(_)) | None => {}
        }
        if let Some(span) = self.steps[step].lasts {
            self.timer(now.plus(span), step, TimerKind::End);
        }
        if let Some(trigger) = self.steps[step].until.clone() {
            self.wait(world, step, TimerKind::End, trigger);
        }
        SchedulerEvent::Begin(step, self.context(step, observation))
    }

    /// Ends a step once, although it may have two reasons to end.
    fn end_step<P: Process, O: Observer<P>>(
        &mut self,
        world: &mut World<P, O>,
        step: usize,
    ) -> SchedulerEvent {
        self.give_up(world, step);
        SchedulerEvent::End(step)
    }
}

fn watch<P: Process, O: Observer<P>>(
    world: &mut World<P, O>,
    trigger: &ResolvedTrigger,
    (nodes, peers): (Option<NodeSet>, Option<NodeSet>),
    nth: u32,
) -> BreakpointId {
    let all = NodeSet::first(world.setup().nodes);
    let (nodes, peers) = (nodes.unwrap_or(all), peers.unwrap_or(all));
    let ResolvedTrigger { moment, kind, identity, .. } = *trigger;
    world.watch(Pattern { moment, kind, nodes, peers, identity }, nth)
}
