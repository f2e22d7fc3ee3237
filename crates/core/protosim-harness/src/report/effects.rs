//! Describes what runs of real programs have tested: which faults hit work, and which never did.

use std::collections::BTreeMap;

use protosim_engine::format::{count, counted};
use protosim_engine::run::{
    Effects, Excuse, Hits, RequestCounts, RequestPair, Reservations, RouteProgress,
};

/// Why a search in which no run failed has no verdict.
pub const VACUOUS: &str = "no fault had an effect";

/// How many names a list shows without `--verbose`.
const NAMES_SHOWN: usize = 4;

/// A label, which is empty if the row continues the previous one, and a value.
pub type Row = (&'static str, String);

/// The hits of a search with `runs` runs, for each machine and connection.
#[must_use]
pub fn rows(effects: &Effects, runs: u64, is_verbose: bool) -> Vec<Row> {
    let experiments = &effects.experiments;
    let mut rows = labeled("tested", experiments.notes.iter().cloned().chain(experiments.lines()));
    rows.extend(route_rows(&experiments.routes, is_verbose));
    if is_verbose {
        let line = |pair: &RequestPair| {
            format!("{} ({}): {}", pair.title(), pair.reason.text(), pair.result.text())
        };
        rows.extend(labeled("pairs", experiments.pairs.iter().map(line)));
    }
    rows.extend(fault_rows(effects, runs.saturating_sub(experiments.runs), is_verbose));
    if experiments.runs > 0 && experiments.runs >= runs {
        rows.push(("not tested", "other faults: all runs went to the requests".to_owned()));
    }
    rows
}

/// Says which of the writing routes have raced, and why the others have not.
fn route_rows(routes: &BTreeMap<String, RouteProgress>, is_verbose: bool) -> Vec<Row> {
    if routes.is_empty() {
        return Vec::new();
    }
    let with = |wanted: RouteProgress| {
        let matching = routes.iter().filter(|(_, progress)| **progress == wanted);
        Vec::from_iter(matching.map(|(route, _)| route.as_str()))
    };
    let list = |routes: &[&str], remark: &str| {
        // The line about the others would take the room of one more route.
        let fits = routes.len() <= NAMES_SHOWN + 1;
        let limit = if is_verbose || fits { usize::MAX } else { NAMES_SHOWN };
        let mut lines =
            Vec::from_iter(routes.iter().take(limit).map(|route| format!("{route}{remark}")));
        if routes.len() > limit {
            lines.push(format!("and {} more{remark}: use -v", routes.len() - limit));
        }
        lines
    };

    let raced = with(RouteProgress::Raced);
    let all = counted(routes.len() as u64, "writing route");
    let share = format!("{} of {all} that the tests call", raced.len());
    let mut rows = labeled("raced", std::iter::once(share).chain(list(&raced, "")));
    let remark = " (its double click or its best pair was not judged)";
    rows.extend(labeled("partly raced", list(&with(RouteProgress::PartlyRaced), remark)));
    let reasons = [
        (RouteProgress::Untried, " (not reached)"),
        (RouteProgress::Failed, " (failed when replayed)"),
        (RouteProgress::ChangedNothing, " (changed no data)"),
        (RouteProgress::NeverOverlapped, " (never overlapped)"),
        (RouteProgress::NotJudged, " (not judged)"),
    ];
    let others = reasons.into_iter().flat_map(|(progress, remark)| list(&with(progress), remark));
    rows.extend(labeled("not raced", others));
    rows
}

/// Why a [vacuous](Effects::is_vacuous) search has no verdict.
#[must_use]
pub fn vacuity(effects: &Effects) -> &'static str {
    if has_only_unjudged_races(effects) {
        "no race could be judged"
    } else if effects.experiments.is_vacuous() {
        "no two requests raced"
    } else {
        VACUOUS
    }
}

fn has_only_unjudged_races(Effects { experiments, .. }: &Effects) -> bool {
    experiments.is_vacuous()
        && experiments.routes.values().any(|progress| *progress == RouteProgress::NotJudged)
}

fn fault_rows(effects: &Effects, runs: u64, is_verbose: bool) -> Vec<Row> {
    if !effects.has_faults() {
        return Vec::new();
    }
    if effects.has_one_schedule() {
        let text = "only one: no two threads took turns, and no packet was sent";
        return vec![("schedules", text.to_owned())];
    }

    let share = format!("{} of {}", count(effects.effective_runs), counted(runs, "run"));
    let has_only_schedules = effects.schedule_runs > 0 && effects.fault_runs == 0;
    let mut rows = if has_only_schedules {
        vec![("schedules", format!("changed in {share}"))]
    } else {
        vec![("faults", format!("hit work in {share}"))]
    };
    // The table would only repeat that the schedules of the one machine have changed.
    let is_repetition =
        has_only_schedules && effects.effective_runs > 0 && effects.machines.len() == 1;
    if is_verbose || !is_repetition {
        rows.extend(table("machines", &effects.machines, is_verbose));
    }
    rows.extend(table("connections", &effects.connections, is_verbose));
    let missing = effects.missing_kinds();
    if !missing.is_empty() {
        let text = format!("{}: the test asks for it, but it never hit", missing.join(", "));
        rows.push(("not tested", text));
    }
    rows.extend(round_trip_rows(&effects.round_trips, is_verbose));
    rows
}

/// How many of the planned faults at round trips have happened, and which have not.
fn round_trip_rows(round_trips: &BTreeMap<String, Hits>, is_verbose: bool) -> Vec<Row> {
    if round_trips.is_empty() {
        return Vec::new();
    }
    let tried = |hits: &Hits| hits.values().filter(|runs| **runs > 0).count();
    let planned: usize = round_trips.values().map(Hits::len).sum();
    let all_tried: usize = round_trips.values().map(tried).sum();
    let mut lines =
        vec![format!("{} distinct · {all_tried} of {planned} faults tried", round_trips.len())];

    let mut listed = Vec::from_iter(round_trips);
    listed.retain(|(_, hits)| is_verbose || tried(hits) < hits.len());
    listed.sort_by_key(|(_, hits)| tried(hits));
    let shown = if is_verbose { listed.len() } else { listed.len().min(NAMES_SHOWN) };
    for (name, hits) in &listed[..shown] {
        let kinds = |is_tried| {
            let chosen = hits.iter().filter(|(_, runs)| (**runs > 0) == is_tried);
            Vec::from_iter(chosen.map(|(kind, _)| kind.as_str())).join(", ")
        };
        lines.push(match tried(hits) {
            0 => format!("`{name}`: none tried"),
            some if some == hits.len() => format!("`{name}`: all tried"),
            some if 2 * some < hits.len() => format!("`{name}`: only {}", kinds(true)),
            _ => format!("`{name}`: all but {}", kinds(false)),
        });
    }
    if shown < listed.len() {
        lines.push(format!("{} more have untried faults: see -v", listed.len() - shown));
    }
    labeled("round trips", lines)
}

/// One row for each group of targets with the same result.
fn table(label: &'static str, targets: &BTreeMap<String, Hits>, is_verbose: bool) -> Vec<Row> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, hits) in targets {
        groups.entry(result(hits, is_verbose)).or_default().push(name);
    }
    let mut lines = Vec::new();
    for (result, names) in groups {
        lines.push(format!("{}: {result}", list(&names, is_verbose)));
    }
    lines.sort();
    labeled(label, lines)
}

fn result(hits: &Hits, is_verbose: bool) -> String {
    let mut hit = Vec::new();
    let mut never = Vec::new();
    for (kind, runs) in hits {
        match runs {
            0 => never.push(kind.as_str()),
            _ if is_verbose => hit.push(format!("{kind} ({})", count(*runs))),
            _ => hit.push(kind.clone()),
        }
    }
    if hit.is_empty() {
        format!("not tested with {}", never.join(", "))
    } else if never.is_empty() {
        format!("tested with {}", hit.join(", "))
    } else {
        format!("tested with {} · not with {}", hit.join(", "), never.join(", "))
    }
}

/// Joins names with commas, and abridges a long list.
#[must_use]
pub fn list(names: &[&str], is_verbose: bool) -> String {
    if is_verbose || names.len() <= NAMES_SHOWN {
        return names.join(", ");
    }
    format!("{} and {} more", names[..NAMES_SHOWN].join(", "), names.len() - NAMES_SHOWN)
}

pub(super) fn labeled(label: &'static str, lines: impl IntoIterator<Item = String>) -> Vec<Row> {
    std::iter::once(label).chain(std::iter::repeat("")).zip(lines).collect()
}

/// What the user can do about a [vacuous](Effects::is_vacuous) search.
#[must_use]
pub fn hint(effects: &Effects) -> Vec<Row> {
    let text = if has_only_unjudged_races(effects) {
        "The caveats above say what has kept the races from being judged."
    } else if effects.experiments.is_vacuous() {
        "If the server takes one request at a time, give it several threads or workers.\n\
         If the requests changed no data, set `dump` to a command that prints your state."
    } else if effects.fault_runs == 0 {
        "No thread or packet was reordered. Run more seeds, or give the programs more work.\n\
         `stall` holds only the threads of servers, and `delay` also those of clients."
    } else if effects.disconnected_runs >= effects.fault_runs {
        "The workload never contacted a server. Check its command and its addresses.\n\
         If the servers generate their own load, remove the workload.\n\
         For tests that need no server, use `protosim test -- COMMAND`.\n\
         Clients never crash. To crash one command, use `protosim crash -- COMMAND`."
    } else {
        "Run more seeds, or name kinds with `--only-faults`, so that every seed has one.\n\
         If the workload ends early, set `duration` to its length.\n\
         Faults start only after boot. To test without any faults, pass\n\
         `--profile calm`."
    };
    labeled("hint", text.lines().map(str::to_owned))
}

/// The hits of a single run, in one line.
pub(super) fn of_run(effects: &Effects) -> String {
    let mut parts = Vec::new();
    for (name, hits) in effects.machines.iter().chain(&effects.connections) {
        let kinds = hits.iter().filter(|(_, runs)| **runs > 0).map(|(kind, _)| kind.as_str());
        let kinds: Vec<_> = kinds.collect();
        if !kinds.is_empty() {
            parts.push(format!("{name}: {}", kinds.join(", ")));
        }
    }
    if parts.is_empty() { "no fault hit any work".to_owned() } else { parts.join(" · ") }
}

/// Says why runs had fewer requests than planned.
pub(super) fn unsent(RequestCounts { planned, sent, .. }: RequestCounts) -> String {
    let [unsent, planned] = [planned - sent, planned].map(count);
    format!("{unsent} of {planned} requests, because time ran out: raise `duration` to send more")
}

/// What a search has left unvaried, and what it has excused.
pub(super) fn reservation_rows(reservations: &Reservations) -> Vec<Row> {
    let reasons = reservations.not_varied.iter().map(|unvaried| unvaried.reason.clone());
    let mut rows = labeled("not varied", reasons);
    rows.extend(labeled("excused", reservations.excused.iter().map(Excuse::sentence)));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_kind_that_never_hits_is_named() {
        let hits = Hits::from([("kill".to_owned(), 2), ("disk".to_owned(), 0)]);
        let effects = Effects {
            fault_runs: 2,
            machines: [("db".to_owned(), hits)].into(),
            requested_kinds: ["kill", "disk", "bit-rot"].map(str::to_owned).into(),
            ..Effects::default()
        };
        let text = "bit-rot, disk: the test asks for it, but it never hit";
        assert!(rows(&effects, 2, false).contains(&("not tested", text.to_owned())));
    }
}
