//! The passes for real programs, whose runs are expensive and whose timing is fragile.
//!
//! Such a failure depends on the moment of a request, which other seeds rarely hit again. So lists
//! come first, and other seeds last. Any change makes all earlier candidates new again, so most
//! passes run only once.

use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Gate, Step, StepDuration};
use protosim_engine::scenario::{Action, Scenario, UntypedStep};
use protosim_engine::system::System;

use super::remove::{self, numbered, with};
use super::search::{Candidates, Search};
use super::{Pass, SameFailure, client_count, packet_faults, requests, servers, steps, thin};
use super::{crash_points, recorded, shortcuts, simplify, stalls};

/// The units to which times are rounded, in nanoseconds.
const GRAINS: [u64; 3] = [100_000_000, 1_000_000, 1_000];

/// With more steps, nobody reads the time of each request.
const READABLE_STEPS: usize = 8;

pub(super) fn reduce(system: &System, search: &mut Search<'_, SameFailure>) {
    guess(system, search);
    search.reduce_once(&[
        simplify(shortcuts::times_alone),
        once(shortcuts::without_end),
        thin(|scenario| remove::fault_places(scenario).len(), remove::faults),
        // Before requests go: faults that fill a log would have to stay in their place.
        simplify(shortcuts::request_after_fault),
        simplify(stalls::fewer_holds),
        packet_faults(),
        // Once a fault is short, all later runs are.
        each_step(shorter),
        once(|scenario| crash_points::loosened(system, scenario)),
        requests(system),
        each_step(|_, step| vec![simplify::unconditional(system, step)]),
        once(all_even),
        simplify(simplify::calm),
        simplify(simplify::plain_workload),
        simplify(simplify::named_sides),
        simplify(simplify::smaller_cluster),
        simplify(simplify::fewer_commands),
    ]);
    let singles = [
        each(client_count, without_client).unless_fixed(system.fixed.clients),
        each(
            |scenario| scenario.steps.len(),
            |scenario, place| vec![remove::without(scenario, &[place])],
        ),
        packet_faults(),
    ];
    let run_cost = system.run_cost;
    let costly = [
        simplify(shortcuts::request_after_fault),
        simplify(shortcuts::other_servers),
        simplify(stalls::fewer_holds),
        simplify(simplify::fewer_commands),
        servers(system),
        simplify(simplify::fewer_requests),
        simplify(simplify::without_late_requests),
        simplify(shortcuts::without_pairs),
        simplify(simplify::slow_disk_by_name),
        simplify(simplify::single_nodes),
        simplify(|scenario| shortcuts::other_seeds(scenario, run_cost)),
    ];
    search.reduce_once(&[once(all_rounded), simplify(simplify::earlier)]);
    search.reduce(&singles);
    while costly.chunks(1).any(|pass| search.reduce_once(pass)) {
        search.reduce(&singles);
    }
    let triggers = trigger_count(&search.best);
    if triggers > 0 {
        // This may undo the loosening of stops.
        search.forget();
        search.reduce_once(&[
            once(|scenario| recorded::times(system, scenario)),
            simplify(shortcuts::times_alone),
        ]);
    }
    search.reduce_once(&[each_step(plainer_gate)]);
    // A request may have stayed only because it triggered a fault.
    if trigger_count(&search.best) < triggers {
        search.reduce(&singles);
    }
    search.reduce_once(&[simplify(simplify::shorter_run)]);
}

fn trigger_count(scenario: &Scenario) -> usize {
    scenario.steps.iter().filter(|step| step.on.is_some()).count()
}

/// Replaces chance by lists, and tries the shapes that most failures have.
fn guess(system: &System, search: &mut Search<'_, SameFailure>) {
    search.reduce_once(&[
        once(|scenario| recorded::fired(system, scenario)),
        simplify(simplify::calm),
    ]);
    // Fewer commands end earlier, so they go while the faults still wait for events.
    if search.best.cluster.with_fewer_commands().next().is_some() {
        search.reduce(&[
            simplify(shortcuts::plain_power_losses),
            simplify(simplify::fewer_commands),
            simplify(shortcuts::one_fault),
            simplify(simplify::earlier),
        ]);
    }
    // While requests wait for each other, a race survives the loss of the holds before it.
    if stalls::repeat(&search.best) {
        search.reduce_once(&[steps(), simplify(stalls::alone)]);
    }
    // Without jitter, the removal of a request hardly moves the others.
    search.reduce_once(&[once(all_even)]);
    search.reduce_once(&[
        once(|scenario| recorded::packet_faults(system, scenario)),
        simplify(|scenario| recorded::times(system, scenario)),
        once(|scenario| recorded::requests(system, scenario)),
        // Most failures need one fault and the requests in their evidence.
        once(|scenario| Box::new(shortcuts::times_alone(scenario).take(1))),
        once(|scenario| recorded::evidence(system, scenario)),
        simplify(shortcuts::plain_power_losses),
        once(shortcuts::one_fault),
    ]);
}

fn each<'a>(
    length: fn(&Scenario) -> usize,
    change: impl Fn(&Scenario, usize) -> Vec<Scenario> + 'a,
) -> Pass<'a> {
    Pass::Each(length, Box::new(change))
}

/// Takes the first candidate that still fails.
fn once<'a>(
    candidates: impl for<'c> Fn(&'c Scenario) -> Candidates<'c, Scenario> + 'a,
) -> Pass<'a> {
    each(|_| 1, move |scenario, _| candidates(scenario).collect())
}

fn each_step<'a>(simpler: impl Fn(&Scenario, &UntypedStep) -> Vec<UntypedStep> + 'a) -> Pass<'a> {
    let change = move |scenario: &Scenario, place: usize| {
        let steps = simpler(scenario, &scenario.steps[place]).into_iter();
        steps.map(|step| with(scenario, |it| it.steps[place] = step)).collect()
    };
    each(|scenario| scenario.steps.len(), change)
}

/// A client with listed requests stays, because each of these has been tried.
fn without_client(scenario: &Scenario, client: usize) -> Vec<Scenario> {
    let is_needed = scenario.steps.iter().any(|step| {
        matches!(&step.action, Action::Request(it) if numbered(&it.from, 'c').map(usize::from) == Some(client))
    });
    Vec::from_iter(remove::clients(scenario, client..client + 1).filter(|_| !is_needed))
}

/// Equal latencies for all packets.
fn all_even(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new(std::iter::once(with(scenario, |it| it.network.jitter = Span::ZERO)))
}

fn rounded(gate: Gate, grain: u64) -> Gate {
    let Gate::At(time) = gate else { return gate };
    Gate::At(Time::from_ns(time.as_ns() / grain * grain))
}

/// The scenario in which all steps have round times.
fn all_rounded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new(GRAINS.into_iter().map(|grain| {
        with(scenario, |it| {
            it.steps.iter_mut().for_each(|step| step.gate = rounded(step.gate, grain));
        })
    }))
}

/// A step that waits for a time or for an event, but not for both, or for a rounder time.
fn plainer_gate(scenario: &Scenario, step: &UntypedStep) -> Vec<UntypedStep> {
    let mut steps = simplify::single_conditions(step);
    if step.gate != rounded(step.gate, GRAINS[1]) && scenario.steps.len() <= READABLE_STEPS {
        steps.extend(
            GRAINS[1..]
                .iter()
                .map(|grain| Step { gate: rounded(step.gate, *grain), ..step.clone() }),
        );
    }
    steps
}

/// A fault that lasts for a shorter and round time.
fn shorter(_: &Scenario, step: &UntypedStep) -> Vec<UntypedStep> {
    let span = step.lasts.span().unwrap_or_default();
    let parts = [Span::from_ms(1), span.percent(25), span.percent(50)].map(simplify::round_up);
    let parts = parts.into_iter().chain([Span::from_ms(span.as_ns() / GRAINS[1])]);
    let parts = parts.filter(|part| (Span::from_ms(1)..span).contains(part));
    parts.map(|part| Step { lasts: StepDuration::For(part), ..step.clone() }).collect()
}
