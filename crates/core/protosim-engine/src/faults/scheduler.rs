//! Determines when the steps of a plan begin and end. The driver of the run then performs them.
//!
//! A step first waits for its *gate*: a time, a delay after the previous step, or a settled
//! cluster. If it has a *trigger*, it then waits for that event, with a breakpoint in the world. It
//! ends after its duration or at a second trigger, whichever comes first.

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

/// The name of the random source for steps. Changing it would change the run of every seed.
const STEP_RANDOMNESS: &str = "occasion";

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
    timers: BTreeSet<Timer>,
    waits: Vec<Wait>,
    settling: Vec<SettleWait>,
    keyed: Keyed,
    has_begun: bool,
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
    random_key: u64,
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

impl ResolvedTrigger {
    /// Whether the trigger's selectors mean the same nodes throughout a run, unlike a role such as
    /// `primary`.
    fn has_fixed_nodes(&self, node_count: u8) -> bool {
        self.node.iter().chain(&self.peer).all(|selector| selector.fixed(node_count).is_some())
    }

    /// Lets the world stop at the `nth` event that may match. The world knows no roles, so a role
    /// matches any node here.
    fn set_breakpoint<P: Process, O: Observer<P>>(
        &self,
        world: &mut World<P, O>,
        nth: u32,
    ) -> BreakpointId {
        let node_count = world.setup().nodes;
        let candidates = |selector: Option<&Selector>| {
            let fixed = selector.and_then(|selector| selector.fixed(node_count));
            fixed.unwrap_or_else(|| NodeSet::first(node_count))
        };
        let nodes = candidates(self.node.as_ref());
        let peers = candidates(self.peer.as_ref());
        let Self { moment, kind, identity, .. } = *self;
        world.watch(Pattern { moment, kind, nodes, peers, identity }, nth)
    }
}

/// The derived order matters: timers fire by time, and by step at equal times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Timer {
    time: Time,
    step: usize,
    edge: Edge,
}

/// The end of a step to which a timer or a trigger belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Edge {
    Begin,
    End,
}

/// A trigger that a step waits for.
#[derive(Clone, Debug)]
struct Wait {
    breakpoint: BreakpointId,
    step: usize,
    edge: Edge,
    trigger: ResolvedTrigger,
    /// How many more matching hits the step waits for.
    hits_left: u32,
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
                random_key: random_key(&step.action, Kinds::of::<P>()),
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
            keyed: Keyed::new(seed, STEP_RANDOMNESS),
            has_begun: false,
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
        if !self.has_begun {
            self.has_begun = true;
            self.begin(world);
        }
        loop {
            let timer = self.timers.first().copied().filter(|timer| timer.time <= limit);
            match world.run_until(timer.map_or(limit, |timer| timer.time)) {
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
        self.timers.retain(|timer| timer.step != step || timer.edge != Edge::End);
        for wait in self.waits.extract_if(.., |wait| wait.step == step && wait.edge == Edge::End) {
            world.remove_breakpoint(wait.breakpoint);
        }
    }

    /// Cancels all steps.
    pub fn disarm<P: Process, O: Observer<P>>(&mut self, world: &mut World<P, O>) {
        self.has_begun = true;
        self.timers.clear();
        self.settling.clear();
        for wait in self.waits.drain(..) {
            world.remove_breakpoint(wait.breakpoint);
        }
    }

    /// Draws the rest of a run from another seed. Each timer of a step for which `moves` holds gets
    /// a new time, between `now` and twice as far as it was.
    pub fn reseed(&mut self, now: Time, seed: Seed, moves: &dyn Fn(usize) -> bool) {
        self.keyed = Keyed::new(seed, STEP_RANDOMNESS);
        let mut stream = seed.stream("timers");
        for mut timer in std::mem::take(&mut self.timers) {
            let delay = stream.within(0, timer.time.since(now).times(2).as_ns());
            if moves(timer.step) {
                timer.time = now.plus(Span::from_ns(delay));
            }
            self.timers.insert(timer);
        }
    }

    /// Whether no step waits any more.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.has_begun
            && self.timers.is_empty()
            && self.waits.is_empty()
            && self.settling.is_empty()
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
        self.set_timer(now, step, Edge::Begin);
    }

    /// Schedules the steps that do not follow another one.
    fn begin<P: Process, O: Observer<P>>(&mut self, world: &mut World<P, O>) {
        for step in 0..self.steps.len() {
            match self.steps[step].gate {
                Gate::At(time) => self.set_timer(time.max(world.now()), step, Edge::Begin),
                Gate::After(span) if step == 0 => {
                    self.set_timer(world.now().plus(span), step, Edge::Begin);
                }
                Gate::Settled(settled) if step == 0 => {
                    self.settling.push(SettleWait { step, settled, since: world.now() });
                }
                Gate::After(_) | Gate::Settled(_) => {}
                Gate::Start => match self.steps[step].on.clone() {
                    Some(trigger) => self.wait(world, step, Edge::Begin, trigger),
                    None => self.set_timer(world.now(), step, Edge::Begin),
                },
            }
        }
    }

    fn set_timer(&mut self, time: Time, step: usize, edge: Edge) {
        self.timers.insert(Timer { time, step, edge });
    }

    fn wait<P: Process, O: Observer<P>>(
        &mut self,
        world: &mut World<P, O>,
        step: usize,
        edge: Edge,
        trigger: ResolvedTrigger,
    ) {
        // With fixed nodes, the world counts the occurrences and stops only once. With a role, it
        // stops at each candidate, so that the scheduler can resolve the role at that moment.
        let world_counts = trigger.has_fixed_nodes(world.setup().nodes);
        let breakpoint = trigger.set_breakpoint(world, if world_counts { trigger.nth } else { 1 });
        let hits_left = if world_counts { 1 } else { trigger.nth };
        self.waits.push(Wait { breakpoint, step, edge, trigger, hits_left });
    }

    fn on_timer<P: Process, O: Observer<P>>(
        &mut self,
        world: &mut World<P, O>,
        Timer { step, edge, .. }: Timer,
    ) -> Option<SchedulerEvent> {
        match edge {
            Edge::End => Some(self.end_step(world, step)),
            Edge::Begin => match self.steps[step].on.clone() {
                Some(trigger) => {
                    self.wait(world, step, Edge::Begin, trigger);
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
        let Some(index) = self.waits.iter().position(|wait| wait.breakpoint == hit.watch) else {
            return Some(SchedulerEvent::BreakpointHit(hit));
        };
        let context = self.context(self.waits[index].step, Some(hit.observation));
        let wait = &mut self.waits[index];
        let nodes = world.setup().nodes;

        // The world has checked fixed selectors.
        let mut selects = |selector: &Option<Selector>, node| match selector {
            Some(selector) if selector.fixed(nodes).is_none() => {
                selector.resolve(world, &context, resolver).contains(node)
            }
            Some(_) | None => true,
        };
        let is_match = selects(&wait.trigger.node, hit.observation.node)
            && hit.observation.peer.is_none_or(|peer| selects(&wait.trigger.peer, peer));
        if is_match {
            wait.hits_left -= 1;
        }
        if wait.hits_left > 0 {
            wait.breakpoint = wait.trigger.set_breakpoint(world, 1);
            return None;
        }

        let Wait { step, edge, .. } = self.waits.swap_remove(index);
        match edge {
            Edge::Begin => Some(self.begin_step(world, step, Some(hit.observation))),
            Edge::End => Some(self.end_step(world, step)),
        }
    }

    fn context(&self, step: usize, observation: Option<Observation>) -> TriggerContext {
        TriggerContext { observation, dice: self.keyed.dice(self.steps[step].random_key, 0) }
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
            Some(Gate::After(span)) => self.set_timer(now.plus(span), step + 1, Edge::Begin),
            Some(Gate::Settled(settled)) => {
                self.settling.push(SettleWait { step: step + 1, settled, since: now });
            }
            Some(Gate::Start | Gate::At(_)) | None => {}
        }

        if let Some(span) = self.steps[step].lasts {
            self.set_timer(now.plus(span), step, Edge::End);
        }
        if let Some(trigger) = self.steps[step].until.clone() {
            self.wait(world, step, Edge::End, trigger);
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
