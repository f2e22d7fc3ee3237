//! Draws the scenario of a store: its batches of commands, a backup, and stops aimed at batches.
//!
//! It replaces the usual *nemesis*, the code that turns a seed into faults, because stops must be
//! timed against the commands. A *sequence* is a few commands on objects of their own, and a
//! *batch* sends at most one command of each. Shares are in parts per million.

use protosim_cluster::Nemesis;
use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::machine::UNSYNCED;
use protosim_cluster::scenario::{Scenario, Section};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Seed, Span, Time};
use protosim_engine::faults::plan::CRASH_POINT;
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger, WorldEventName};
use protosim_engine::scenario::{Action, Overrides, Profile};
use protosim_linux::Site;
use protosim_nemesis::{FRESH_PPM, Plan, StandardNemesis, apart, event, featured_kind, small};

use super::script::Script;
use super::settings::{NAME, Store};
use super::templates::Batch;

/// The share of runs with only a few sequences. They are cheap, and a fault meets single commands.
const SMALL_PPM: u32 = 250_000;
const SMALL_MAX: u16 = 10;

/// The shares of runs with a backup, with a lagging replica, and with stalled threads.
const BACKUP_PPM: u32 = 250_000;
const LAG_PPM: u32 = 400_000;
const STALL_PPM: u32 = 150_000;

/// How many times the store stops. Without a stop, a run costs half as much.
const STOPS: [u64; 8] = [0, 0, 1, 1, 1, 1, 2, 2];

impl Nemesis for Store {
    fn draw(&self, config: &Config, seed: Seed, overrides: &Overrides) -> Scenario {
        scenario(config, self, seed, overrides)
    }

    fn check_kind(&self, config: &Config, kind: FaultKind) -> Result<(), Diagnostic> {
        if self.victims(config, kind).is_empty() {
            let hint = "use `kill`, `terminate` or `power-loss`, or a model workload";
            return Err(Diagnostic::new(format!("this store cannot have `{kind}`")).hint(hint));
        }
        config.check_allowed(kind)
    }

    fn check_requests(&self, _: &Config, requests: u32) -> Result<(), String> {
        if requests > self.sequences.into() {
            return Err(format!("a run has at most {}: raise `sequences`", self.sequences));
        }
        Ok(())
    }

    fn aim_at_code<'a>(
        &self,
        config: &Config,
        scenario: &mut Scenario,
        sites: &dyn Fn() -> &'a [Site],
    ) {
        StandardNemesis.aim_at_code(config, scenario, sites);
    }
}

impl Store {
    /// The servers for which seeds draw this kind of fault. Other faults could change the results
    /// of commands, and dumps would then differ without a bug.
    fn victims<'a>(&self, config: &'a Config, kind: FaultKind) -> &'a [u8] {
        let (primary, replicas) = config.load.servers.split_at(1);
        if FaultKind::STOPS.contains(&kind) {
            &config.load.servers
        } else if kind == FaultKind::Upgrade || kind == FaultKind::Stall && self.may_stall() {
            primary
        } else if matches!(kind, FaultKind::Partition | FaultKind::Pause) {
            replicas
        } else {
            &[]
        }
    }

    /// A stalled thread may be the one that has to sync within the promised time.
    fn may_stall(&self) -> bool {
        self.durability.as_ref().is_none_or(|promise| promise.age.is_none())
    }
}

fn scenario(config: &Config, store: &Store, seed: Seed, overrides: &Overrides) -> Scenario {
    let stream = &mut seed.stream("commands");
    let is_calm = overrides.profile == Profile::Calm;
    let few = 1 + stream.below(SMALL_MAX.min(store.sequences).into());
    let count =
        if stream.chance_ppm(SMALL_PPM) && !is_calm { small(few) } else { store.sequences.into() };
    let count = u16::try_from(overrides.requests.unwrap_or(count)).unwrap_or(u16::MAX);
    let pace = config.timeout.percent(10);
    let batches = store.templates.draw(count.min(store.sequences), pace, stream);
    let end = batches.last().map_or(Time::ZERO, |batch| batch.at).plus(pace);

    // About half of the backups begin during the load, and the others after it.
    let during = batches.get(stream.place(2 * batches.len() + 1)).map(|batch| batch.at);
    let backup = (stream.chance_ppm(BACKUP_PPM) && store.has_backup).then(|| during.unwrap_or(end));

    let mut plan = Plan {
        config,
        stream: seed.stream("programs"),
        names: config.names,
        requests: 0,
        duration: end.since(Time::ZERO),
        steps: Vec::new(),
    };
    let stops = if is_calm || batches.is_empty() { 0 } else { *plan.stream.pick(&STOPS) };
    if stops > 0 && plan.stream.chance_ppm(STALL_PPM) && store.may_stall() {
        plan.brief_stalls();
    }
    if !is_calm && plan.stream.chance_ppm(LAG_PPM) {
        lagging_replica(&mut plan);
    }

    let mut rest = &*batches;
    // Each stop aims at the same batch as the one before, or at a later one.
    for earlier in 0..stops {
        rest = &rest[plan.stream.place(rest.len())..];
        stop_at(&mut plan, store, &rest[0], store.pause.times(earlier));
    }

    if !is_calm && let Some(kind) = featured_kind(config, seed) {
        // The stops above are aimed at batches, and each further one costs a twin.
        if !plan.steps.iter().any(|step| FaultKind::of(&step.action) == Some(kind)) {
            plan.feature(kind, store.victims(config, kind).iter().copied().map(NodeIndex::new));
        }
    }

    let lengths = plan.steps.iter().filter_map(|step| step.lasts.span());
    let duration = plan.duration.plus(store.pause.times(stops));
    let mut section = Section::of(config);
    section.workloads.insert(NAME.to_owned(), Script { batches, backup }.to_json());
    section.fresh = stream.chance_ppm(FRESH_PPM) && !is_calm;
    section.strict = overrides.profile == Profile::HarshDisk;
    Scenario {
        cluster: section,
        duration: duration.plus(lengths.max().unwrap_or_default()),
        steps: plan.steps.into_iter().map(|step| step.map(Action::Fault)).collect(),
        ..Scenario::empty(seed)
    }
}

/// The store stops during or after a batch, which earlier stops have delayed by `shift`.
fn stop_at(plan: &mut Plan<'_>, store: &Store, batch: &Batch, shift: Span) {
    let node = plan.names.name(store.primary);
    let mut at = batch.at.plus(shift);
    let own = Some(node.clone());
    let crash = Fault::PowerLoss { nodes: node.clone() };
    let nth = *plan.stream.pick(&[1, 1, 1, 1, 2, 3, 5]);
    let abrupt = abrupt_stop(plan, &node);
    let (on, fault, why) = match plan.stream.below(16) {
        0..5 => (Some(event(UNSYNCED, nth, own)), crash, "a reply leaves before a sync"),
        5..8 => {
            let peer = Some(Selector::new("clients"));
            let sent = Trigger::first(WorldEventName::Sent, "Data");
            let sent = Trigger { nth: small(nth), node: own, peer, ..sent };
            (Some(sent), abrupt, "the store stops just after a reply")
        }
        8..11 => {
            let on = event(CRASH_POINT, plan.stream.magnitude(1, 63), own);
            (Some(on), abrupt, "the store stops while it changes a file")
        }
        11..14 => {
            let has_upgrade = !plan.config.machines[store.primary.index()].upgrade.is_empty();
            let fault = match plan.stream.below(4) {
                0 | 1 if has_upgrade => Fault::Upgrade { node: node.clone() },
                0 => Fault::PowerLoss { nodes: Selector::new("replicas") },
                _ => plan.stop(node.clone()),
            };
            (Some(event("Returned", 1, None)), fault, "the store stops after a batch")
        }
        _ => {
            at = at.plus(Span::from_ns(plan.stream.below(store.settle.as_ns() + 1)));
            (None, abrupt, "the store stops")
        }
    };

    // The step is dropped if the test does not allow its fault.
    let before = plan.steps.len();
    plan.push_for(Step { on, ..Step::at(at, fault) }, 2, 20, why);
    if plan.steps.len() > before && plan.stream.below(8) == 0 {
        plan.wait_for(Gate::After(Span::ZERO), event("Started", 1, Some(node.clone())));
        let on = Some(event(CRASH_POINT, plan.stream.magnitude(1, 15), Some(node.clone())));
        let step = Step { on, ..Step::after(Span::ZERO, abrupt_stop(plan, &node)) };
        plan.push_for(step, 2, 20, "it stops again during its recovery");
    }
}

/// A power loss or, half as often, a kill, as far as the test allows them.
fn abrupt_stop(plan: &mut Plan<'_>, node: &Selector) -> Fault {
    let crash = Fault::PowerLoss { nodes: node.clone() };
    let kill = Fault::Kill { node: node.clone() };
    let is_allowed = |fault| plan.allowed(fault).contains(node);
    let may_crash = is_allowed(&crash);
    let may_kill = is_allowed(&kill);
    if may_crash && (plan.stream.below(3) > 0 || !may_kill) { crash } else { kill }
}

/// A replica misses most of the commands, and must then catch up.
fn lagging_replica(plan: &mut Plan<'_>) {
    let replicas = &plan.config.load.servers[1..];
    if replicas.is_empty() {
        return;
    }
    let node = plan.names.name(NodeIndex::new(*plan.stream.pick(replicas)));
    let fault = match plan.stream.below(5) {
        0 | 1 => apart(node),
        2 => Fault::Pause { node },
        _ => plan.stop(node),
    };
    let at = Time::from_ns(plan.stream.below(plan.duration.as_ns() / 2));
    let lasts = StepDuration::For(plan.duration.percent(plan.stream.magnitude(20, 400)));
    plan.push(Step { lasts, why: "a replica falls behind".to_owned(), ..Step::at(at, fault) });
}
