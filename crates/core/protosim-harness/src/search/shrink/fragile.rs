//! The order of the shrinking passes for real programs, whose runs are expensive and whose timing
//! is fragile. A *pass* proposes simpler scenarios, and the search keeps one that still fails.
//!
//! Such a failure depends on the moment of a request, which other seeds rarely hit again. So random
//! choices are first replaced by explicit lists, and other seeds are tried last. Any change makes
//! all earlier candidates new again, so most passes run only once.
//!
//! A `simplify` pass repeats while it succeeds, and a `thin` pass removes ever smaller ranges of a
//! list.

use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Gate, Step, StepDuration};
use protosim_engine::run::FindingKind;
use protosim_engine::scenario::{Action, Scenario, UntypedStep};
use protosim_engine::system::System;

use super::remove::{self, modified, node_number};
use super::search::{Candidates, Search};
use super::{Pass, SameFailure, client_count, packet_faults, requests, servers, steps, thin};
use super::{crash_points, recorded, renumber, schedules, shortcuts, simplify, stalls};

const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;

/// The units to which times are rounded, in nanoseconds.
const GRAINS: [u64; 3] = [100 * MILLISECOND, MILLISECOND, MICROSECOND];

/// With more steps, round times are not worth the runs that they cost.
const READABLE_STEPS: usize = 8;

/// This many requests are removed only one by one, once the rest of the scenario is final.
const FEW_REQUESTS: usize = 2;

/// Runs all passes. The result is `search.best`.
pub(super) fn reduce(system: &System, search: &mut Search<'_, SameFailure>) {
    let subject = search.subject;
    search.reduce_once(&[once(|scenario| {
        record_unless(begins_at_once(scenario), || recorded::fired(system, scenario))
    })]);
    let miniatures = [once(|scenario| shortcuts::miniatures(subject, scenario))];
    // A miniature has one fault, and `single_removals` will show whether that is needed.
    let mut is_miniature = search.reduce_once(&miniatures);
    if !is_miniature && is_batch(&search.best) {
        search.reduce_once(&[thin(|scenario| remove::chains(scenario).len(), remove::some_chains)]);
        is_miniature = search.reduce_once(&miniatures);
    }
    try_common_shapes(system, search);
    search.reduce_once(&[
        once(shortcuts::one_fault).unless(is_miniature),
        simplify(shortcuts::times_alone),
        once(shortcuts::without_end).unless(is_miniature),
        thin(|scenario| remove::fault_indexes(scenario).len(), remove::faults).unless(is_miniature),
        // Before requests go: faults that fill a log would have to stay instead.
        simplify(shortcuts::request_after_fault),
        simplify(stalls::fewer_holds),
        packet_faults(),
        // Once a fault is short, all later runs are.
        each_step(shorter),
        once(|scenario| crash_points::loosened(system, scenario)),
        requests(system).unless(renumber::request_count(&search.best) <= FEW_REQUESTS),
        each_step(|_, step| vec![simplify::unconditional(system, step)]),
        once(without_jitter),
        simplify(simplify::calm),
        // After the removals, this change would make all their candidates new again.
        once(|scenario| Box::new(simplify::without_late_requests(scenario).take(1))),
        simplify(simplify::plain_workload),
        simplify(simplify::named_sides),
        simplify(simplify::smaller_cluster),
        simplify(simplify::fewer_commands),
    ]);

    let single_removals = [
        each(client_count, without_client).unless_fixed(system.fixed.clients),
        each(
            |scenario| scenario.steps.len(),
            |scenario, index| vec![remove::without(scenario, &[index])],
        ),
        packet_faults(),
    ];
    let run_cost = system.run_cost;
    let costly = [
        simplify(shortcuts::request_after_fault),
        simplify(shortcuts::other_servers).unless(is_miniature),
        simplify(stalls::fewer_holds),
        simplify(simplify::fewer_commands),
        servers(system),
        simplify(simplify::fewer_requests),
        simplify(simplify::without_late_requests),
        simplify(shortcuts::without_pairs).unless(is_miniature),
        simplify(simplify::slow_disk_by_name),
        simplify(simplify::single_nodes),
        simplify(|scenario| shortcuts::other_seeds(scenario, run_cost)).unless(is_miniature),
    ];
    search.reduce_once(&[once(all_rounded), simplify(simplify::earlier)]);
    if is_miniature {
        // The explanation can then reuse the run without the fault.
        shorten_run(search);
    }
    search.reduce(&single_removals);
    // As soon as one costly pass succeeds, the cheap removals get another chance.
    while costly.chunks(1).any(|pass| search.reduce_once(pass)) {
        search.reduce(&single_removals);
    }

    simplify_triggers(system, search, &single_removals);
    // A test that ends before its delays do would gain nothing from shorter ones.
    let fails_in_time = search.subject.finding.at.since(Time::ZERO) < search.best.duration;
    if system.tested_command.is_none() || !fails_in_time {
        shorten_run(search);
    }
    // A stall that fails the run only by luck would blame the wrong line.
    search.reduce_if_confirmed(
        simplify(|scenario| schedules::single_overtaking(system, scenario)),
        schedules::other_lengths,
    );
}

/// Ends the faults earlier. It assumes that if a duration is too short, all shorter ones are too.
fn shorten_run(search: &mut Search<'_, SameFailure>) {
    let shortest = simplify::round_up(simplify::last_time(&search.best).plus(Span::from_ms(1)));
    if shortest >= search.best.duration {
        return;
    }
    let candidate = Scenario { duration: shortest, ..search.best.clone() };
    if search.reduce_once(&[each(|_| 1, |_, _| vec![candidate.clone()])]) {
        return;
    }

    let mut too_short = shortest;
    loop {
        let mut candidates: Vec<_> = simplify::shorter_run(&search.best).collect();
        candidates.retain(|candidate| candidate.duration > too_short);
        if !search.reduce_once(&[each(|_| 1, |_, _| candidates.clone())]) {
            return;
        }
        let durations = candidates.iter().map(|candidate| candidate.duration);
        let rejected = durations.filter(|duration| *duration < search.best.duration);
        too_short = rejected.max().unwrap_or(too_short);
    }
}

/// Replaces triggers by round times where the failure allows it.
fn simplify_triggers(system: &System, search: &mut Search<'_, SameFailure>, removals: &[Pass<'_>]) {
    let triggers = trigger_count(&search.best);
    if triggers > 0 {
        // Undoing `crash_points::loosened` can lead back to a scenario that was seen before.
        search.forget();
        search.reduce_once(&[
            once(|scenario| recorded::times(system, scenario)),
            simplify(shortcuts::times_alone),
        ]);
    }
    search.reduce_once(&[each_step(plainer_gate)]);
    // A request may have stayed only because it triggered a fault.
    if trigger_count(&search.best) < triggers {
        search.reduce(removals);
    }
}

fn trigger_count(scenario: &Scenario) -> usize {
    scenario.steps.iter().filter(|step| step.on.is_some()).count()
}

/// Replaces chance by lists, and tries the shapes that most failures have.
fn try_common_shapes(system: &System, search: &mut Search<'_, SameFailure>) {
    search.reduce_once(&[
        once(|scenario| Box::new(std::iter::once(shortcuts::without_noise(scenario)))),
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
    if schedules::exist(&search.best) {
        search.reduce_once(&[
            steps(),
            thin(schedules::point_count, |scenario, part| {
                Some(schedules::without_points(scenario, part))
            }),
            simplify(schedules::single_preemption),
            simplify(schedules::milder_stalls),
        ]);
    }
    // While requests wait for each other, a race survives the loss of the holds before it.
    if stalls::repeat(&search.best) {
        search.reduce_once(&[steps(), simplify(stalls::alone)]);
    }
    // Without jitter, the removal of a request hardly moves the others.
    search.reduce_once(&[once(without_jitter)]);
    let evidence = if search.subject.finding.kind == FindingKind::NotLinearizable {
        once(|scenario| recorded::evidence(system, scenario))
    } else {
        Pass::Skip
    };
    search.reduce_once(&[
        once(|scenario| {
            record_unless(has_reliable_links(scenario), || {
                recorded::packet_faults(system, scenario)
            })
        }),
        simplify(|scenario| {
            record_unless(is_listed(scenario), || recorded::times(system, scenario))
        }),
        once(|scenario| recorded::requests(system, scenario)),
        // Most failures need only the requests in their evidence.
        once(|scenario| Box::new(shortcuts::times_alone(scenario).take(1))),
        evidence,
        simplify(shortcuts::plain_power_losses),
    ]);
}

/// Saves the run of a pass that would have nothing to record.
fn record_unless<'a>(
    is_futile: bool,
    candidates: impl FnOnce() -> Candidates<'a, Scenario>,
) -> Candidates<'a, Scenario> {
    if is_futile { Box::new(std::iter::empty()) } else { candidates() }
}

/// Whether all steps begin with the run, so that none can fail to happen.
fn begins_at_once(scenario: &Scenario) -> bool {
    scenario.steps.iter().all(|step| step.gate == Gate::At(Time::ZERO) && step.on.is_none())
}

/// Whether several faults each wait for a message of their own. Those still hit their messages when
/// the others are gone, which they would not at fixed times.
fn is_batch(scenario: &Scenario) -> bool {
    let names_message =
        |chain: &&[UntypedStep]| chain[0].on.as_ref().is_some_and(|trigger| trigger.text.is_some());
    remove::chains(scenario).into_iter().filter(names_message).count() > 1
}

/// Whether each step has a fixed time, and names its nodes.
fn is_listed(scenario: &Scenario) -> bool {
    let is_name = |node| node_number(node, 'r').or_else(|| node_number(node, 'c')).is_some();
    scenario.steps.iter().all(|step| {
        let waits_for_event = step.on.is_some() || step.lasts.trigger().is_some();
        let mut nodes = step.action.fault().into_iter().flat_map(Fault::selectors);
        matches!(step.gate, Gate::At(_)) && !waits_for_event && nodes.all(is_name)
    })
}

/// Whether no packet has a fault by chance.
fn has_reliable_links(scenario: &Scenario) -> bool {
    let changes_rates =
        |step: &UntypedStep| matches!(step.action.fault(), Some(Fault::Rates { .. }));
    scenario.network == scenario.network.without_faults()
        && !scenario.steps.iter().any(changes_rates)
}

/// A pass that visits each item of a list once. `change` proposes the candidates for an index.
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

/// A pass that tries to replace each step by one of its `simpler` forms.
fn each_step<'a>(simpler: impl Fn(&Scenario, &UntypedStep) -> Vec<UntypedStep> + 'a) -> Pass<'a> {
    let change = move |scenario: &Scenario, index: usize| {
        let steps = simpler(scenario, &scenario.steps[index]).into_iter();
        steps.map(|step| modified(scenario, |changed| changed.steps[index] = step)).collect()
    };
    each(|scenario| scenario.steps.len(), change)
}

/// A client with listed requests stays, because each of these has been tried.
fn without_client(scenario: &Scenario, client: usize) -> Vec<Scenario> {
    let is_needed = scenario.steps.iter().any(|step| {
        let Action::Request(request) = &step.action else { return false };
        node_number(&request.from, 'c').map(usize::from) == Some(client)
    });
    if is_needed {
        return Vec::new();
    }
    Vec::from_iter(remove::clients(scenario, client..client + 1))
}

/// Equal latencies for all packets.
fn without_jitter(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new(std::iter::once(modified(scenario, |changed| changed.network.jitter = Span::ZERO)))
}

fn rounded(gate: Gate, grain: u64) -> Gate {
    let Gate::At(time) = gate else { return gate };
    Gate::At(Time::from_ns(time.as_ns() / grain * grain))
}

/// The scenario in which all steps have round times.
fn all_rounded(scenario: &Scenario) -> Candidates<'_, Scenario> {
    Box::new(GRAINS.into_iter().map(|grain| {
        modified(scenario, |changed| {
            for step in &mut changed.steps {
                step.gate = rounded(step.gate, grain);
            }
        })
    }))
}

/// A step that waits for a time or for an event, but not for both, or for a rounder time.
fn plainer_gate(scenario: &Scenario, step: &UntypedStep) -> Vec<UntypedStep> {
    let mut steps = simplify::single_conditions(step);
    if step.gate != rounded(step.gate, MILLISECOND) && scenario.steps.len() <= READABLE_STEPS {
        for grain in [MILLISECOND, MICROSECOND] {
            steps.push(Step { gate: rounded(step.gate, grain), ..step.clone() });
        }
    }
    steps
}

/// A fault that lasts for a shorter and round time.
fn shorter(_: &Scenario, step: &UntypedStep) -> Vec<UntypedStep> {
    let span = step.lasts.span().unwrap_or_default();
    let parts = [Span::from_ms(1), span.percent(25), span.percent(50)].map(simplify::round_up);
    let parts = parts.into_iter().chain([Span::from_ms(span.as_ns() / MILLISECOND)]);
    let parts = parts.filter(|part| (Span::from_ms(1)..span).contains(part));
    parts.map(|part| Step { lasts: StepDuration::For(part), ..step.clone() }).collect()
}
