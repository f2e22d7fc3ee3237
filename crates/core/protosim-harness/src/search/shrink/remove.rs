//! Removes parts of a scenario: steps, packet faults, clients, servers.
//!
//! The shrinker runs the results as candidates. A removal shifts the timing of a run, so some
//! candidates are also *reseeded*: tried under other seeds. Functions return `None` if the scenario
//! would be invalid. Servers are called `r0`, `r1` and so on, and clients `c0`, `c1`.

use std::ops::Range;

use protosim_engine::engine::Seed;
use protosim_engine::faults::Selector;
use protosim_engine::scenario::{Scenario, UntypedStep};

use super::search::Candidates;

/// How many other seeds to try where removing a node changes all randomness anyway.
const SEEDS: u64 = 48;

/// How many other seeds to try without the last branch.
const BRANCH_SEEDS: u64 = 12;

/// The scenario with a change.
pub(super) fn modified(scenario: &Scenario, change: impl FnOnce(&mut Scenario)) -> Scenario {
    let mut scenario = scenario.clone();
    change(&mut scenario);
    scenario
}

/// The scenario with the steps that are kept, given their indexes.
pub(super) fn keeping(
    scenario: &Scenario,
    is_kept: impl Fn(usize, &UntypedStep) -> bool,
) -> Scenario {
    let kept = scenario.steps.iter().enumerate().filter(|(index, step)| is_kept(*index, step));
    modified(scenario, |fewer| fewer.steps = kept.map(|(_, step)| step.clone()).collect())
}

/// The scenario without the steps at these indexes.
pub(super) fn without(scenario: &Scenario, indexes: &[usize]) -> Scenario {
    keeping(scenario, |index, _| !indexes.contains(&index))
}

/// The indexes of the faults among the steps.
pub(super) fn fault_indexes(scenario: &Scenario) -> Vec<usize> {
    let is_fault = |index: &usize| scenario.steps[*index].action.fault().is_some();
    (0..scenario.steps.len()).filter(is_fault).collect()
}

/// The scenario without some of its steps.
pub(super) fn steps(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    Some(keeping(scenario, |index, _| !part.contains(&index)))
}

/// The scenario without some of its faults. The requests between them stay.
pub(super) fn faults(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    Some(without(scenario, fault_indexes(scenario).get(part)?))
}

/// The scenario without one of its branches, or with fewer requests in it.
///
/// The last branch decides which servers are healed. So a scenario that loses it is also tried under
/// other seeds.
pub(super) fn branches(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let indexes = || 0..scenario.branches.len();
    let removed = indexes().flat_map(move |index| {
        let fewer = modified(scenario, |fewer| {
            fewer.branches.remove(index);
        });
        reseeded(fewer, if index + 1 == scenario.branches.len() { BRANCH_SEEDS } else { 0 })
    });
    let halved = indexes().map(move |index| {
        modified(scenario, |fewer| {
            let requests = &mut fewer.branches[index].requests;
            *requests = requests.map(|count| count / 2);
        })
    });
    Box::new(removed.chain(halved))
}

/// The steps in *chains*, each of which is a step with all that follow it.
pub(super) fn chains(scenario: &Scenario) -> Vec<&[UntypedStep]> {
    scenario.steps.chunk_by(|_, next| next.gate.is_relative()).collect()
}

/// The scenario without some of its [`chains`].
pub(super) fn some_chains(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    let mut kept = chains(scenario);
    kept.drain(part);
    Some(modified(scenario, |fewer| fewer.steps = kept.concat()))
}

/// The scenario without some of its packet faults.
pub(super) fn packet_faults(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    Some(modified(scenario, |fewer| drop(fewer.packet_faults.drain(part))))
}

/// The scenario without some of its clients. Later clients move up. At least one client stays.
pub(super) fn clients(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    let part = u8::try_from(part.start).ok()?..u8::try_from(part.end).ok()?;
    let removed = part.end - part.start;
    let remaining =
        scenario.cluster.clients().checked_sub(removed).filter(|remaining| *remaining > 0)?;
    let mut scenario =
        Scenario { cluster: scenario.cluster.with_clients(remaining), ..scenario.clone() };
    scenario.rename_nodes(&|selector| match node_number(selector, 'c') {
        Some(number) if part.contains(&number) => None,
        Some(number) if number >= part.end => Some(Selector::new(format!("c{}", number - removed))),
        Some(_) | None => Some(selector.clone()),
    });
    Some(scenario)
}

/// The scenario with three servers, with five, or with one less, under this seed and others.
pub(super) fn some_servers(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let current = scenario.cluster.servers();
    // Clusters of one or two servers tolerate no crash, so they fail for other reasons.
    let counts = [3, 5, current.saturating_sub(1)];
    let counts = counts.into_iter().filter(move |count| *count < current && *count >= 3);
    Box::new(counts.flat_map(move |count| {
        let mut fewer = scenario.clone();
        fewer.cluster = scenario.cluster.with_servers(count);
        fewer.rename_nodes(&|selector| match node_number(selector, 'r') {
            Some(number) if number >= count => None,
            Some(_) | None => Some(selector.clone()),
        });
        reseeded(fewer, SEEDS)
    }))
}

/// The scenario without one of its steps, under other seeds.
pub(super) fn steps_reseeded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let indexes = 0..scenario.steps.len();
    let fewer = indexes.filter_map(|index| steps(scenario, index..index + 1));
    Box::new(fewer.flat_map(|fewer| reseeded(fewer, SEEDS)))
}

/// The scenario without its packet faults, or without one of them, under other seeds.
pub(super) fn packet_faults_reseeded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let all = 0..scenario.packet_faults.len();
    let parts = std::iter::once(all.clone()).chain(all.map(|index| index..index + 1));
    let fewer = parts.filter(|part| !part.is_empty());
    let fewer = fewer.filter_map(|part| packet_faults(scenario, part));
    Box::new(fewer.flat_map(|fewer| reseeded(fewer, SEEDS)))
}

/// The scenario without one of its clients, under other seeds.
pub(super) fn clients_reseeded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let indexes = 0..usize::from(scenario.cluster.clients());
    let fewer = indexes.filter_map(|index| clients(scenario, index..index + 1));
    Box::new(fewer.flat_map(|fewer| reseeded(fewer, SEEDS)))
}

/// The scenario under its own seed and under `count` others.
pub(super) fn reseeded(scenario: Scenario, count: u64) -> impl Iterator<Item = Scenario> {
    let seeds = std::iter::once(scenario.seed).chain((1..=count).map(Seed::new));
    seeds.map(move |seed| Scenario { seed, ..scenario.clone() })
}

/// The number in a name such as `r3` or `c12`, where `letter` is `r` or `c`.
pub(super) fn node_number(selector: &Selector, letter: char) -> Option<u8> {
    selector.word().strip_prefix(letter)?.parse().ok()
}
