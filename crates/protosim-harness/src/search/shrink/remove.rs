//! Removes parts of a scenario: steps, packet faults, clients, servers.

use std::ops::Range;

use protosim_engine::engine::Seed;
use protosim_engine::faults::Selector;
use protosim_engine::scenario::{Scenario, UntypedStep};

use super::search::Candidates;

/// How many other seeds to try where removing a node changes all randomness anyway.
const SEEDS: u64 = 48;

/// The scenario with a change.
pub(super) fn with(scenario: &Scenario, change: impl FnOnce(&mut Scenario)) -> Scenario {
    let mut scenario = scenario.clone();
    change(&mut scenario);
    scenario
}

/// The scenario with the steps that are kept, given their places.
pub(super) fn keeping(
    scenario: &Scenario,
    is_kept: impl Fn(usize, &UntypedStep) -> bool,
) -> Scenario {
    let kept = scenario.steps.iter().enumerate().filter(|(place, step)| is_kept(*place, step));
    with(scenario, |fewer| fewer.steps = kept.map(|(_, step)| step.clone()).collect())
}

/// The scenario without the steps at these places.
pub(super) fn without(scenario: &Scenario, places: &[usize]) -> Scenario {
    keeping(scenario, |place, _| !places.contains(&place))
}

/// The places of the faults among the steps.
pub(super) fn fault_places(scenario: &Scenario) -> Vec<usize> {
    let is_fault = |place: &usize| scenario.steps[*place].action.fault().is_some();
    (0..scenario.steps.len()).filter(is_fault).collect()
}

/// The scenario without some of its steps.
pub(super) fn steps(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    Some(keeping(scenario, |place, _| !part.contains(&place)))
}

/// The scenario without some of its faults. The requests between them stay.
pub(super) fn faults(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    Some(without(scenario, fault_places(scenario).get(part)?))
}

/// The scenario without some of its packet faults.
pub(super) fn packet_faults(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    Some(with(scenario, |fewer| drop(fewer.packet_faults.drain(part))))
}

/// The scenario without some of its clients. Later clients move up. At least one client stays.
pub(super) fn clients(scenario: &Scenario, part: Range<usize>) -> Option<Scenario> {
    let part = u8::try_from(part.start).ok()?..u8::try_from(part.end).ok()?;
    let gone = part.end - part.start;
    let left = scenario.cluster.clients().checked_sub(gone).filter(|left| *left > 0)?;
    let mut scenario =
        Scenario { cluster: scenario.cluster.with_clients(left), ..scenario.clone() };
    scenario.rename_nodes(&|word| match numbered(word, 'c') {
        Some(number) if part.contains(&number) => None,
        Some(number) if number >= part.end => Some(Selector::new(format!("c{}", number - gone))),
        Some(_) | None => Some(word.clone()),
    });
    Some(scenario)
}

/// The scenario with three servers, with five, or with one less, under this seed and others.
pub(super) fn some_servers(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let now = scenario.cluster.servers();
    // Clusters of one or two servers tolerate no crash, which is another story.
    let counts = [3, 5, now.saturating_sub(1)];
    let counts = counts.into_iter().filter(move |count| *count < now && *count >= 3);
    Box::new(counts.flat_map(move |count| {
        let mut fewer = scenario.clone();
        fewer.cluster = scenario.cluster.with_servers(count);
        fewer.rename_nodes(&|word| match numbered(word, 'r') {
            Some(number) if number >= count => None,
            Some(_) | None => Some(word.clone()),
        });
        reseeded(fewer, SEEDS)
    }))
}

/// The scenario without one of its steps, under other seeds.
pub(super) fn steps_reseeded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let places = 0..scenario.steps.len();
    let fewer = places.filter_map(|place| steps(scenario, place..place + 1));
    Box::new(fewer.flat_map(|fewer| reseeded(fewer, SEEDS)))
}

/// The scenario without its packet faults, or without one of them, under other seeds.
pub(super) fn fates_reseeded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let all = 0..scenario.packet_faults.len();
    let parts = std::iter::once(all.clone()).chain(all.map(|place| place..place + 1));
    let fewer = parts.filter(|part| !part.is_empty());
    let fewer = fewer.filter_map(|part| packet_faults(scenario, part));
    Box::new(fewer.flat_map(|fewer| reseeded(fewer, SEEDS)))
}

/// The scenario without one of its clients, under other seeds.
pub(super) fn clients_reseeded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    let places = 0..usize::from(scenario.cluster.clients());
    let fewer = places.filter_map(|place| clients(scenario, place..place + 1));
    Box::new(fewer.flat_map(|fewer| reseeded(fewer, SEEDS)))
}

/// The scenario under its own seed and under `count` others.
pub(super) fn reseeded(scenario: Scenario, count: u64) -> impl Iterator<Item = Scenario> {
    let seeds = std::iter::once(scenario.seed).chain((1..=count).map(Seed::new));
    seeds.map(move |seed| Scenario { seed, ..scenario.clone() })
}

/// The number in a name such as `r3` or `c12`, where `letter` is `r` or `c`.
pub(super) fn numbered(word: &Selector, letter: char) -> Option<u8> {
    word.word().strip_prefix(letter)?.parse().ok()
}
