//! Draws the scenario of a store: its batches of commands, a backup, and stops aimed at batches.
//!
//! Stores have their own searches, because stops must be timed against the commands. Shares are
//! in parts per million.
//!
//! Each search has a `theme`, for which `load` arranges the batches and `faults` aims at them.

mod faults;
mod load;
mod theme;

use std::ops::Range;
use std::sync::Arc;

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::{Keeps, Scenario, Section};
use protosim_cluster::search::{Draw, Search, Searches, Share};
use protosim_engine::engine::{NodeIndex, Seed, Span, Stream, Time};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_harness::scenario::Workload;
use protosim_search::nemesis::{FRESH_PPM, Plan, code, small};

use self::faults::{DiskFault, Faults};
use self::load::Load;
use self::theme::Theme;
use super::script::{Ending, Script};
use super::settings::{NAME, Store};
use super::templates::Batch;

/// The share of runs with only a few sequences. They are cheap, and a fault meets single commands.
const SMALL_PPM: u32 = 250_000;
const SMALL_MAX: u16 = 10;

/// The share of runs with a single client. Only its commands have a known order, in which a
/// hole can show. That matters most if the store may lose acknowledged commands.
const ONE_CLIENT_PPM: u32 = 250_000;
const ONE_CLIENT_IF_LOSSY_PPM: u32 = 750_000;

/// The share of runs that borrow an ingredient of another theme, such as a backup.
const MIXED_PPM: u32 = 150_000;

/// The shares of runs in which a replica crashes, and with a stop that waits for an early reply.
const REPLICA_CRASH_PPM: u32 = 300_000;
const UNSYNCED_PPM: u32 = 400_000;

/// The share of runs with a disk fault in which the primary also stops during the load.
const STOP_AFTER_DISK_PPM: u32 = 250_000;

/// The kills in one run, each at another rename.
const RENAMES_PER_RUN: usize = 3;

/// The most blocks that a power loss can single out: 16 in each of four files.
const BLOCKS_MAX: u64 = 64;

/// The longest time for which a run waits until its commands must be durable. Idle time costs CPU.
const AGE_MAX: Span = Span::from_secs(10 * 60);

/// Faults end with the batches, which may be late by up to this many timeouts.
const LATENESS_TIMEOUTS: u64 = 30;

/// One search for each theme. Together they take all seeds.
pub(super) fn table(store: &Arc<Store>) -> Searches {
    let mut table = Searches::default();
    for theme in Theme::ALL {
        table = table.with(ThemeSearch { store: Arc::clone(store), theme }, Share::Any);
    }
    table
}

#[derive(Debug)]
struct ThemeSearch {
    store: Arc<Store>,
    theme: Theme,
}

impl Search for ThemeSearch {
    fn name(&self) -> &'static str {
        self.theme.name()
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let (theme, turn) = Theme::of(draw, &self.store);
        (theme == self.theme).then(|| scenario(draw, &self.store, theme, turn))
    }
}

/// Whether a drawn scenario is the deep run among the first seeds. Even a short sweep should cross
/// the store's thresholds once, so that run leaves nothing to chance.
pub(super) fn is_first_deep_run(scenario: &Scenario) -> bool {
    scenario.cluster.search_name() == Theme::Deep.name() && is_early(scenario.seed)
}

/// Whether a seed is among those that have each theme once.
const fn is_early(seed: Seed) -> bool {
    seed.number() < Theme::ALL.len() as u64
}

impl Store {
    /// The servers for which seeds draw this kind of fault. Other faults could change the results
    /// of commands, and dumps would then differ without a bug.
    pub(super) fn victims<'a>(&self, config: &'a Config, kind: FaultKind) -> &'a [u8] {
        let (primary, replicas) = config.load.servers.split_at(1);
        if FaultKind::STOPS.contains(&kind) {
            &config.load.servers
        } else if matches!(kind, FaultKind::Upgrade | FaultKind::Disk)
            || kind == FaultKind::Stall && self.may_stall()
        {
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

/// `turn` counts the lower seeds with this theme.
fn scenario(draw: &Draw<'_>, store: &Store, theme: Theme, turn: u64) -> Scenario {
    let Draw { config, seed, overrides, .. } = *draw;
    let stream = &mut seed.stream("store");
    let is_calm = draw.is_calm();
    let most_clients = overrides.clients.unwrap_or(config.names.clients);
    let is_single = prefers_one_client(store, theme, stream) && overrides.clients.is_none();
    let clients = if is_single { 1 } else { most_clients };

    let count = sequence_count(store, theme, &overrides, stream);
    let mut load = Load::draw(store, count, seed.stream("commands"));
    // Overlapping commands rule out a control, which shows most damage by a disk.
    let may_mix = clients > 1 && !is_calm && theme != Theme::Disk;
    if theme == Theme::Overlap || may_mix && stream.chance_ppm(MIXED_PPM) {
        load.overlap();
    }
    let targets = arrange(&mut load, draw, theme, turn, stream);
    let_commands_age(&mut load, store, &targets, stream);
    let batches = load.batches;
    let end = batches.last().map_or(Time::ZERO, |batch| batch.at).plus(pace(config));

    let plan = Plan {
        config,
        stream: seed.stream("programs"),
        names: NodeNames { clients, ..config.names },
        requests: 0,
        duration: end.since(Time::ZERO),
        steps: Vec::new(),
    };
    let mut faults = Faults::new(plan, store);
    let mut ending = Ending::Terminate;
    let has_faults = !is_calm && !batches.is_empty();
    if has_faults {
        aim(&mut faults, theme, turn, &batches, &targets, stream);
        ending = draw_ending(config, store, theme, stream);
    }

    // Two thirds of the backups begin during the load, and the others after it.
    let during = batches.get(stream.place(batches.len() * 3 / 2 + 1)).map(|batch| batch.at);
    // A backup needs several twins, and in a deep run, each would repeat the bulk commands. On
    // a full disk, it may rightly fail.
    let may_back_up = store.has_backup && !matches!(theme, Theme::Deep | Theme::Disk);
    let has_backup = theme == Theme::Backup || may_back_up && stream.chance_ppm(MIXED_PPM);
    let backup = has_backup.then(|| during.unwrap_or(end));

    let mut section = Section::of(config);
    section.clients = Some(clients);
    section.workloads.insert(NAME.to_owned(), Script { batches, backup, ending }.to_json());
    section.fresh = stream.chance_ppm(FRESH_PPM) && !is_calm;
    if theme == Theme::TornWrites {
        // Random draws hardly ever single out one block of many, so the turns go through them.
        section.keeps = Keeps::AllButBlock(small(turn % BLOCKS_MAX));
    }
    section.strict = overrides.profile == Profile::HarshDisk;
    let lateness = config.timeout.times(LATENESS_TIMEOUTS).plus(store.pause.times(2));
    let mut scenario = Scenario {
        cluster: section,
        // With a workload, the run does not wait for triggers that never fire.
        workload: Some(Workload { requests: 0, think_max: Span::ZERO }),
        duration: faults.plan.duration.plus(lateness),
        ..Scenario::empty(seed)
    };
    if has_faults && !code::aim_at_focus(draw, &mut scenario) {
        add_faults(draw, faults.plan, store, theme, &mut scenario);
    }
    scenario
}

/// The usual time between two batches.
const fn pace(config: &Config) -> Span {
    config.timeout.percent(10)
}

fn prefers_one_client(store: &Store, theme: Theme, stream: &mut Stream) -> bool {
    // A server that takes one connection at a time would let a second client time out.
    if theme == Theme::Deep {
        return true;
    }
    let ppm = if store.durability.is_some() { ONE_CLIENT_IF_LOSSY_PPM } else { ONE_CLIENT_PPM };
    stream.chance_ppm(ppm) && theme != Theme::Overlap
}

fn sequence_count(store: &Store, theme: Theme, overrides: &Overrides, stream: &mut Stream) -> u16 {
    let needs_volume = matches!(theme, Theme::CatchUp | Theme::Deep);
    let mut count = store.sequences.into();
    if !needs_volume && overrides.profile != Profile::Calm && stream.chance_ppm(SMALL_PPM) {
        count = small(stream.within(1, SMALL_MAX.min(store.sequences).into()));
    }
    u16::try_from(overrides.requests.unwrap_or(count)).unwrap_or(u16::MAX).min(store.sequences)
}

/// The indices of the batches at which the faults of a theme aim.
#[derive(Default)]
struct Targets {
    stops: Vec<usize>,
    /// The maintenance that a stop interrupts.
    interruptions: Vec<usize>,
    /// The batch at which the disk fails.
    disk_fault: Option<usize>,
    /// The batches from which a kill counts the renames.
    renames: Vec<usize>,
    /// The batches from which a power loss counts the syncs.
    syncs: Vec<usize>,
    /// The batches that a replica misses.
    absence: Range<usize>,
}

/// Gives the batches their final order and their times.
fn arrange(
    load: &mut Load<'_>,
    draw: &Draw<'_>,
    theme: Theme,
    turn: u64,
    stream: &mut Stream,
) -> Targets {
    let config = draw.config;
    let mut targets = Targets::default();
    if load.batches.is_empty() {
        return targets;
    }
    // The other themes place their own maintenance. More could repair what that has broken.
    if matches!(theme, Theme::Stops | Theme::CatchUp | Theme::Backup) {
        load.scatter_maintenance();
    }

    match theme {
        Theme::Stops => {
            let count = stream.within(1, 2);
            targets.stops.extend((0..count).map(|_| stream.place(load.batches.len())));
            targets.stops.dedup();
        }
        Theme::Disk => {
            // Seeds aim at maintenance and at ordinary writes in turn.
            let maintenance = turn.is_multiple_of(2).then(|| load.add_late_maintenance()).flatten();
            let index = maintenance.unwrap_or_else(|| load.index_between(10, 70));
            targets.disk_fault = Some(index);
            if stream.chance_ppm(STOP_AFTER_DISK_PPM) {
                targets.stops.push(index + stream.place(load.batches.len() - index));
            }
        }
        Theme::Renames => targets.renames = load.repeat_all_maintenance(RENAMES_PER_RUN),
        Theme::Maintenance => targets.interruptions = load.repeat_maintenance(),
        Theme::Overlap => {
            let mut overlaps: Vec<_> = (0..load.batches.len()).collect();
            overlaps.retain(|index| {
                let batch = &load.batches[*index];
                batch.has_overlap() && batch.count(None) <= 1
            });
            if !overlaps.is_empty() && stream.below(2) == 0 {
                targets.stops.push(*stream.pick(&overlaps));
            }
        }
        Theme::CatchUp => targets.absence = load.index_between(0, 30)..load.index_between(60, 99),
        Theme::Deep => {
            let percent = if is_early(draw.seed) { 100 } else { small(stream.within(60, 100)) };
            targets.absence = load.index_between(0, 30)..load.add_bulk(percent);
        }
        Theme::Backup => {}
        Theme::TornWrites => {
            // The first batch creates the objects, which changes the most blocks at once.
            targets.syncs = vec![0, stream.place(load.batches.len())];
            targets.syncs.dedup();
        }
    }

    load.schedule(pace(config));
    // Half of the absences are long enough for the servers to give up their connection.
    if !targets.absence.is_empty() && config.load.servers.len() > 1 && stream.below(2) == 0 {
        load.idle_before(targets.absence.end, config.timeout.times(stream.within(1, 6)));
    }
    targets
}

/// A store may promise to keep only commands that are older than a whole run. So half of its runs
/// wait for that long before their first stop, which could otherwise lose anything.
fn let_commands_age(load: &mut Load<'_>, store: &Store, targets: &Targets, stream: &mut Stream) {
    let Some(age) = store.durability.as_ref().and_then(|promise| promise.age) else { return };
    let Targets { stops, interruptions, renames, syncs, .. } = targets;
    let all = stops.iter().chain(interruptions).chain(renames).chain(syncs);
    let Some(first) = all.copied().filter(|index| *index > 0).min() else { return };
    let length = load.batches.last().map_or(Span::ZERO, |batch| batch.at.since(Time::ZERO));
    if (length..=AGE_MAX).contains(&age) && stream.below(2) == 0 {
        load.idle_before(first, age);
    }
}

fn aim(
    faults: &mut Faults<'_>,
    theme: Theme,
    turn: u64,
    batches: &[Batch],
    targets: &Targets,
    stream: &mut Stream,
) {
    if let Some(index) = targets.disk_fault {
        // Two of three pairs of turns have a full disk, which far more stores meet.
        faults.fail_disk(
            &batches[index],
            if turn / 2 % 3 == 1 { DiskFault::Failing } else { DiskFault::Full },
        );
    }
    for (nth, index) in (first_rename(turn)..).zip(&targets.renames) {
        faults.kill_at_rename(&batches[*index], nth);
    }
    for index in &targets.syncs {
        // A commit may take several syncs.
        let nth = if *index == 0 { 1 } else { stream.magnitude(1, 7) };
        faults.interrupt_sync(&batches[*index], nth);
    }
    for index in &targets.stops {
        faults.stop(&batches[*index]);
    }
    for index in &targets.interruptions {
        faults.interrupt(&batches[*index]);
    }
    if matches!(theme, Theme::Stops | Theme::CatchUp) && stream.chance_ppm(UNSYNCED_PPM) {
        faults.stop_before_sync(stream.pick(batches));
    }

    if !targets.absence.is_empty() {
        let timeouts = if theme == Theme::Deep { LATENESS_TIMEOUTS } else { 5 };
        let slack = faults.plan.config.timeout.times(timeouts);
        faults.absence(&batches[targets.absence.start], &batches[targets.absence.end], slack);
    } else if stream.chance_ppm(REPLICA_CRASH_PPM) {
        // Replicas repeat some maintenance, such as a compaction.
        let maintenance = targets.interruptions.first().map(|index| &batches[*index]);
        faults.crash_replica(maintenance.unwrap_or_else(|| stream.pick(batches)));
    }
}

/// The first of the renames that a turn aims at, counted from 1. Few stores make many, so every other
/// turn returns to the first ones. The others go further and further.
fn first_rename(turn: u64) -> u64 {
    1 + u64::from(turn.trailing_ones()) * RENAMES_PER_RUN as u64
}

/// Adds the faults of `plan`, the kind that `--only-faults` asks for, and stalled threads.
fn add_faults(
    draw: &Draw<'_>,
    mut plan: Plan<'_>,
    store: &Store,
    theme: Theme,
    scenario: &mut Scenario,
) {
    let stall_ppm = match theme {
        // Stalls widen the windows in which overlapping commands race.
        Theme::Overlap => 400_000,
        Theme::Stops | Theme::Maintenance => MIXED_PPM,
        Theme::Disk
        | Theme::Renames
        | Theme::CatchUp
        | Theme::Deep
        | Theme::Backup
        | Theme::TornWrites => 0,
    };
    let mut has_stalls = store.may_stall() && plan.stream.chance_ppm(stall_ppm);
    // The other stops are aimed at batches, and each further one costs a twin.
    if let Some(kind) = draw.featured_kind()
        && !plan.steps.iter().any(|step| FaultKind::of(&step.action) == Some(kind))
    {
        if kind == FaultKind::Stall {
            has_stalls = store.may_stall();
        } else {
            plan.feature(
                kind,
                store.victims(plan.config, kind).iter().copied().map(NodeIndex::new),
            );
        }
    }

    if has_stalls {
        if plan.steps.is_empty() && code::provoke_races(draw, scenario) {
            return;
        }
        plan.brief_stalls();
    }
    plan.add_to(scenario);
    code::add_to_stalls(draw, scenario);
}

fn draw_ending(config: &Config, store: &Store, theme: Theme, stream: &mut Stream) -> Ending {
    let allowed = &config.machines[store.primary.index()].faults;
    let mut endings = vec![(2, Ending::Terminate), (1, Ending::Kill), (2, Ending::PowerLoss)];
    endings.retain(|(_, ending)| allowed.contains(&ending.kind()));
    if theme == Theme::Deep && store.durability.is_some() && endings.len() > 1 {
        // Each batch that the store loses would cost a twin of the whole deep run.
        endings.retain(|(_, ending)| *ending != Ending::PowerLoss);
    }
    if endings.is_empty() { Ending::Terminate } else { *stream.pick_weighted(&endings) }
}
