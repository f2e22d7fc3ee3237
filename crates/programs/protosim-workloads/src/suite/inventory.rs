//! Notes what each test uses in seed 0, which runs the tests of a suite one by one.
//!
//! The evidence is the difference between two readings of the kernel's counters. A test that wrongly
//! counts as concurrent only costs time, so doubts are decided that way.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protosim_cluster::machine::{Machine, coarse_time};
use protosim_cluster::suite::{CalmResult, Leftovers, Overlap, TestEffort, TestProfile, Variation};
use protosim_engine::engine::Span;
use protosim_kernel::Totals;

use super::harness::Harness;

/// Runtimes take shorter naps of their own.
const MIN_SLEEP: Span = Span::from_us(500);

/// A smaller suite may have only tests that read the clock equally often.
const ENOUGH_TESTS: usize = 3;

/// The function behind Go's `go` statement.
const SPAWNS_GOROUTINE: &str = "runtime.newproc";

#[derive(Clone, Copy, Debug)]
struct Reading {
    totals: Totals,
    goroutines: u64,
    switches: u64,
    /// The simulated time in which no thread has run.
    idle_ns: u64,
}

impl Reading {
    fn of(Machine { kernel, .. }: &mut Machine, harness: Option<Harness>) -> Self {
        let switches = kernel.context_switches();
        let is_go = harness == Some(Harness::Go);
        Self {
            totals: kernel.totals(),
            goroutines: if is_go { kernel.count_visits(SPAWNS_GOROUTINE) } else { 0 },
            switches: switches.voluntary + switches.involuntary,
            idle_ns: kernel.idle_time(),
        }
    }
}

/// A test that has begun.
#[derive(Clone, Debug)]
struct Begun {
    before: Reading,
    harness: Option<Harness>,
    file: Option<String>,
    is_parallel: bool,
    /// The real time at which the test had its shared fixtures.
    ready_at: Option<Duration>,
    /// The test's last reading and its real time in milliseconds, if its process has outlived it.
    end: Option<(Reading, u64)>,
    leftovers: Option<Leftovers>,
    panics: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Inventory {
    /// The simulated time after which a test is stopped.
    pub(super) within: Span,
    overlap: Overlap,
    /// The resources of each test, if its runner would overlap it with others.
    pub(super) efforts: BTreeMap<String, TestEffort>,
    begun: BTreeMap<String, Begun>,
    profiles: BTreeMap<String, TestProfile>,
    /// How often the wall clock was read during each test, also by its runner.
    clock_reads: BTreeMap<String, u64>,
    /// The tests that must not run, or not again.
    excluded: BTreeSet<String>,
    /// The number of tests that earlier parts of the inventory have had.
    excluded_at_start: u64,
    /// The excluded tests for which a runner may still start again. Once each is enough, unless the
    /// names of the tests differ between its starts.
    pub(super) restarts_left: BTreeSet<String>,
    /// Whether the current executable usually runs its tests together, and none of them is excluded.
    pub(super) can_recheck: bool,
    /// The goroutines that the current executable starts without any test.
    idle_goroutines: u64,
    /// The functions in which the tests of a runner with a plugin have left threads so far.
    left_in_process: BTreeSet<String>,
}

impl Inventory {
    pub(super) fn new(within: Span, without: BTreeSet<String>, overlap: Overlap) -> Self {
        Self {
            overlap,
            efforts: BTreeMap::new(),
            within,
            begun: BTreeMap::new(),
            profiles: BTreeMap::new(),
            clock_reads: BTreeMap::new(),
            restarts_left: without.clone(),
            can_recheck: false,
            excluded_at_start: without.len() as u64,
            excluded: without,
            idle_goroutines: 0,
            left_in_process: BTreeSet::new(),
        }
    }

    pub(super) fn excludes(&self, test: &str) -> bool {
        self.excluded.contains(test)
    }

    pub(super) fn note_ready(&mut self, test: &str) {
        if let Some(begun) = self.begun.get_mut(test) {
            begun.ready_at = Some(coarse_time());
        }
    }

    /// The real time since which a test has been running.
    pub(super) fn ready_at(&self) -> Option<Duration> {
        self.begun.values().filter_map(|begun| begun.ready_at).min()
    }

    /// The tests that have begun, but not ended.
    pub(super) fn unfinished(&self) -> Vec<String> {
        self.begun.keys().cloned().collect()
    }

    pub(super) fn begin(
        &mut self,
        machine: &mut Machine,
        test: String,
        harness: Option<Harness>,
        file: Option<String>,
    ) {
        if self.overlap != Overlap::Unknown {
            // The listing shows the variables of a Go package as they are without any test.
            let is_go_listing = harness == Some(Harness::Go) && test.is_empty();
            machine
                .kernel
                .record_shared_resources(self.overlap == Overlap::Threads || is_go_listing);
        }
        let before = Reading::of(machine, harness);
        let begun = Begun {
            before,
            harness,
            file,
            is_parallel: false,
            ready_at: None,
            end: None,
            leftovers: None,
            panics: BTreeSet::new(),
        };
        self.begun.insert(test, begun);
    }

    /// Stops measuring a test that has passed, so that its process can linger. Returns false if it has
    /// nothing that could linger.
    pub(super) fn pause(&mut self, machine: &mut Machine, test: &str) -> bool {
        let Some(begun) = self.begun.get_mut(test) else { return false };
        let after = Reading::of(machine, begun.harness);
        // The test itself has one goroutine.
        let spawned = after.goroutines - begun.before.goroutines;
        if begun.harness == Some(Harness::Go) && spawned <= self.idle_goroutines + 1 {
            return false;
        }
        begun.end = Some((after, millis_since(begun.ready_at)));
        true
    }

    pub(super) fn note_leftovers(&mut self, test: &str, mut leftovers: Leftovers) {
        let Some(begun) = self.begun.get_mut(test) else { return };
        // A library may start its worker only once, and does so for this test if that runs alone.
        if begun.harness.is_none() {
            self.left_in_process.append(&mut leftovers.functions);
            leftovers.functions.clone_from(&self.left_in_process);
        }
        begun.leftovers = Some(leftovers);
    }

    /// Notes that a test has survived a panic or an exception in this file.
    pub(super) fn note_panic(&mut self, test: &str, file: String) {
        if let Some(begun) = self.begun.get_mut(test) {
            begun.panics.insert(file);
        }
    }

    /// Notes that a test of Go has called `t.Parallel`.
    pub(super) fn note_parallel(&mut self, machine: &mut Machine, test: &str) {
        if let Some(begun) = self.begun.get_mut(test) {
            begun.is_parallel = true;
            machine.kernel.record_variables_too();
        }
    }

    /// Ends what turns out not to be a test, or is skipped.
    pub(super) fn discard(&mut self, test: &str) {
        self.begun.remove(test);
        self.excluded.insert(test.to_owned());
    }

    /// Ends a program that has only listed its tests.
    pub(super) fn end_listing(&mut self, machine: &mut Machine) {
        self.can_recheck = true;
        if let Some((_, Begun { before, harness, .. })) = self.begun.pop_first() {
            self.idle_goroutines = Reading::of(machine, harness).goroutines - before.goroutines;
        }
    }

    /// Ends a test with this many `parts`, counting itself and its subtests. Returns its profile.
    pub(super) fn end(
        &mut self,
        machine: &mut Machine,
        test: &str,
        result: CalmResult,
        parts: u64,
    ) -> Option<&mut TestProfile> {
        let Begun { before, harness, file, is_parallel, ready_at, end, leftovers, panics } =
            self.begun.remove(test)?;
        self.excluded.insert(test.to_owned());
        let position = self.excluded_at_start + self.profiles.len() as u64;
        let resources = machine.kernel.take_shared_resources();
        self.efforts.insert(test.to_owned(), TestEffort { resources, ..TestEffort::default() });
        let (after, wall_ms) =
            end.unwrap_or_else(|| (Reading::of(machine, harness), millis_since(ready_at)));
        let threads = after.totals.threads - before.totals.threads;
        let has_processes = after.totals.processes > before.totals.processes;
        let entropy_reads = after.totals.entropy_reads - before.totals.entropy_reads;
        let messages = after.totals.messages - before.totals.messages;
        let (has_threads, is_random) = match harness {
            // It gives the test a thread, and has a hash table.
            Some(Harness::Libtest) => (threads > 1, entropy_reads > 1),
            // Each part has a goroutine. The order of any map is random, without a system call.
            Some(Harness::Go) => {
                (after.goroutines - before.goroutines > self.idle_goroutines + parts, true)
            }
            // The threads may belong to a fixture that an earlier test has set up.
            Some(Harness::GoogleTest) | None => (
                threads > 0 || after.switches > before.switches && !has_processes,
                entropy_reads > 0,
            ),
        };
        self.clock_reads
            .insert(test.to_owned(), after.totals.clock_reads - before.totals.clock_reads);
        // A wait for the disk is no sleep.
        let sync_ns = after.totals.sync_ns - before.totals.sync_ns;
        let evidence = [
            (Variation::Threads, has_threads),
            (Variation::Processes, has_processes),
            (Variation::Timers, after.idle_ns > before.idle_ns + sync_ns + MIN_SLEEP.as_ns()),
            (Variation::Sockets, after.totals.binds > before.totals.binds || messages > 0),
            (Variation::Peers, after.totals.local_messages > before.totals.local_messages),
            (Variation::Randomness, is_random),
        ];
        let new = TestProfile { position, ..TestProfile::default() };
        let profile = self.profiles.entry(test.to_owned()).or_insert(new);
        profile.result = profile.result.max(result);
        profile.uses.extend(evidence.iter().filter(|(_, is_used)| *is_used).map(|(used, _)| *used));
        profile.threads = match harness {
            Some(Harness::Go) => {
                (after.goroutines - before.goroutines).saturating_sub(self.idle_goroutines + parts)
            }
            Some(Harness::Libtest | Harness::GoogleTest) | None => threads,
        };
        profile.messages = messages;
        profile.syncs = after.totals.syncs - before.totals.syncs;
        let is_compared = result == CalmResult::Passed && profile.is_concurrent();
        profile.leftovers =
            leftovers.filter(|_| is_compared).map(|own| Leftovers { panics, ..own });
        profile.wall_ms = wall_ms;
        profile.file = file;
        profile.is_parallel = is_parallel;
        Some(profile)
    }

    /// Notes that a test has passed along with the others.
    pub(super) fn acquit(&mut self, test: &str) {
        if let Some(profile) = self.profiles.get_mut(test)
            && profile.result == CalmResult::Failed
        {
            profile.result = CalmResult::Passed;
            // Its own runs will show whether it needs the others, or has failed by chance.
            profile.uses.insert(Variation::Randomness);
        }
    }

    /// A runner times each test. Among enough tests, some add no readings of their own.
    fn clock_reads_of_runner(&self) -> u64 {
        if self.profiles.len() < ENOUGH_TESTS {
            return 0;
        }
        let passed = self.profiles.iter().filter(|(_, test)| test.result == CalmResult::Passed);
        passed.map(|(name, _)| self.clock_reads[name]).min().unwrap_or_default()
    }

    /// The profiles so far. If the run `has_failed`, a test that is still running is to blame.
    pub(super) fn profiles(&self, has_failed: bool) -> BTreeMap<String, TestProfile> {
        let mut profiles = self.profiles.clone();
        let of_runner = self.clock_reads_of_runner();
        for (test, profile) in &mut profiles {
            profile.reads_date = self.clock_reads[test] > of_runner;
            // A tick matters between two readings. A concurrent test gets other phases anyway.
            if self.clock_reads[test] >= of_runner + 2 && !profile.is_concurrent() {
                profile.uses.insert(Variation::Clock);
            }
        }
        for (test, begun) in self.begun.iter().filter(|(test, _)| !test.is_empty()) {
            let profile = profiles.entry(test.clone()).or_default();
            profile.result = if has_failed { CalmResult::Failed } else { CalmResult::Stopped };
            profile.wall_ms = millis_since(begun.ready_at);
        }
        profiles
    }
}

fn millis_since(start: Option<Duration>) -> u64 {
    let elapsed = start.map_or(Duration::ZERO, |start| coarse_time() - start);
    elapsed.as_millis().try_into().unwrap_or(u64::MAX)
}
