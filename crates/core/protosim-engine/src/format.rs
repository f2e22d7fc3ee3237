//! Text that every report shares: names of nodes, faults, times and numbers.

use crate::engine::disk::{DiskIncidentKind, Resolution};
use crate::engine::{NodeIndex, NodeSet, Span, Time};
use crate::faults::{Fault, Selector};
use crate::names::NodeNames;

/// The place at which a stall delays a message instead of a thread.
pub const SOCKET_MESSAGE: &str = "socket-message";

/// The place at which a stall holds a thread that could run, while another one could too.
pub const CPU_CONTENTION: &str = "cpu-contention";

/// The canonical name of a node in a cluster with this many servers: `r0`, `c3`.
#[must_use]
pub fn node(node: NodeIndex, servers: u8) -> String {
    NodeNames::of(servers, 0).label(node)
}

/// The names of some nodes: `{r0 r2 c1}`.
#[must_use]
pub fn nodes(set: NodeSet, names: NodeNames) -> String {
    let labels: Vec<String> = set.iter().map(|node| names.label(node)).collect();
    format!("{{{}}}", labels.join(" "))
}

/// The numbers of all words of a text that start with `prefix` and go on with a number, such as
/// `op12`.
pub fn numbers_in<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = u64> + 'a {
    text.split(|character: char| !character.is_ascii_alphanumeric())
        .filter_map(move |word| word.strip_prefix(prefix)?.parse().ok())
}

/// Describes a disk fault that took effect.
#[must_use]
pub const fn incident(kind: DiskIncidentKind) -> &'static str {
    match kind {
        DiskIncidentKind::BitFlipped => "a bit flips",
        DiskIncidentKind::Randomized => "a sector becomes corrupt",
        DiskIncidentKind::Unreadable => "a sector becomes unreadable",
        DiskIncidentKind::WriteLost => "a write is lost, but reported durable",
        DiskIncidentKind::WriteMisdirected => "a write goes to the wrong place",
        DiskIncidentKind::Overwritten => "a misdirected write overwrites data",
        DiskIncidentKind::WriteLate => "a write of a crashed process arrives late",
        DiskIncidentKind::WriteFailed => "a write fails",
        DiskIncidentKind::ReadFailed => "a read fails",
        DiskIncidentKind::ReadMisdirected => "a read returns another sector",
        DiskIncidentKind::Wiped => "the disk loses its content",
    }
}

/// What a crash did to a write to `zone`, after the name of the node.
#[must_use]
pub fn resolution(how: Resolution, zone: &str) -> String {
    match how {
        Resolution::Kept => format!("kept its write to {zone}"),
        Resolution::Lost => format!("lost its write to {zone}"),
        Resolution::Late => format!("has a late write to {zone}"),
        Resolution::Torn { new, old } => {
            format!("tore its write to {zone}: {new} sectors new, {old} old")
        }
    }
}

/// A fault and the nodes that it affects.
#[must_use]
#[expect(clippy::too_many_lines, reason = "one arm for each fault")]
pub fn fault(fault: &Fault, affected: NodeSet, names: NodeNames) -> String {
    let word = |selector: &Selector| names.spell(selector).to_string();
    if let Fault::Hold { from, kinds, .. } = fault
        && kinds.is_empty()
        && let Some(receiver) = partner(&word(from), affected, names)
    {
        return format!("hold all packets from {} to {receiver}", word(from));
    }

    let affected = nodes(affected, names);
    match fault {
        Fault::Partition { sides } => {
            let side = |side: &Vec<Selector>| {
                let names: Vec<String> = side.iter().map(word).collect();
                format!("{{{}}}", names.join(" "))
            };
            let sides: Vec<String> = sides.iter().map(side).collect();
            format!("partition {}", sides.join(" | "))
        }
        Fault::Cut { from, to } => format!("cut from {} to {}, {affected}", word(from), word(to)),
        Fault::Hold { from, to, kinds } => {
            let kinds = if kinds.is_empty() { "all".to_owned() } else { kinds.join(" ") };
            format!("hold {kinds} from {} to {}, {affected}", word(from), word(to))
        }
        Fault::Isolate { .. } => format!("isolate {affected}"),
        Fault::Outage { silent: false, .. } => format!("outage of {affected}, with resets"),
        Fault::Outage { silent: true, .. } => format!("silent outage of {affected}"),
        Fault::SlowDns { name, by, .. } => {
            format!(
                "slow-dns {affected}: {} for {}",
                seconds(*by),
                name.as_deref().unwrap_or("all names")
            )
        }
        Fault::FailDns { name, how, .. } => {
            format!(
                "fail-dns {affected}: {} for {}",
                how.text(),
                name.as_deref().unwrap_or("all names")
            )
        }
        Fault::KillProcess { .. } => format!("kill one process of {affected}"),
        Fault::Terminate { recreate: true, .. } => format!("terminate and recreate {affected}"),
        Fault::FailHttp { how, status, .. } => {
            format!("fail-http {affected}: {}", how.text(*status))
        }
        Fault::FailJob { how, .. } => format!("fail-job on {affected}: a job {}", how.text()),
        Fault::SkipTime { to: Some(to), .. } => format!("skip-time to {to}"),
        Fault::SkipTime { by, to: None } => {
            format!("skip-time by {}", hours(by.unwrap_or_default()))
        }
        Fault::DropIdle { timeout, .. } => {
            format!("drop-idle connections to {affected} after {timeout}")
        }
        Fault::MoveName { name, .. } => format!("move-name {name} to {affected}"),
        Fault::Sleep { .. } => format!("sleep {affected}, whose monotonic clock stands still"),
        Fault::Stall { .. } => stall(fault, &affected),
        Fault::Schedule { points, .. } => match &points[..] {
            [] => format!("a random thread schedule on {affected}"),
            [point] => format!("a random thread schedule on {affected}, preempting at `{point}`"),
            _ => {
                let count = points.len();
                format!("a random thread schedule on {affected}, preempting at {count} points")
            }
        },
        Fault::Lose { from, to, kind, identity, .. } => {
            format!("lose {kind} {identity} from {} to {}, {affected}", word(from), word(to))
        }
        Fault::Crash { .. }
        | Fault::Restart { .. }
        | Fault::Drain { .. }
        | Fault::PowerLoss { .. }
        | Fault::Heal {}
        | Fault::Wait {}
        | Fault::Rates { .. }
        | Fault::DelayPacket {}
        | Fault::SlowDisk { zone: None, .. }
        | Fault::HangDisk { zone: None, .. }
        | Fault::SlowProcess { .. }
        | Fault::Skew { .. }
        | Fault::WallAhead { .. }
        | Fault::WallBack { .. }
        | Fault::WallSet { .. }
        | Fault::Pause { .. }
        | Fault::Kill { .. }
        | Fault::Terminate { .. }
        | Fault::Upgrade { .. }
        | Fault::BitRot { .. }
        | Fault::FailFlush { .. }
        | Fault::WriteError { .. }
        | Fault::ReadError { .. }
        | Fault::Misread { .. }
        | Fault::FullDisk { .. }
        | Fault::WipeDisk { .. }
        | Fault::ReplaceDisk { .. }
        | Fault::CopyDisk { .. }
        | Fault::RestoreDisk { .. } => format!("{} {affected}", fault.name()),
        Fault::SlowDisk { zone: Some(zone), .. }
        | Fault::HangDisk { zone: Some(zone), .. }
        | Fault::Rot { zone, .. }
        | Fault::LoseWrite { zone, .. }
        | Fault::MisdirectWrite { zone, .. } => {
            format!("{} in {zone}, {affected}", fault.name())
        }
    }
}

/// The other one of a `pair` of nodes. `None` unless there are two, and one has this `label`.
fn partner(label: &str, pair: NodeSet, names: NodeNames) -> Option<String> {
    let others = pair.iter().map(|node| names.label(node)).filter(|other| other != label);
    let [other] = <[String; 1]>::try_from(Vec::from_iter(others)).ok()?;
    (pair.count() == 2).then_some(other)
}

/// A long span, in hours if it has a whole number of them.
fn hours(span: Span) -> String {
    const HOUR: u64 = Span::from_secs(3_600).as_ns();
    if span.as_ns().is_multiple_of(HOUR) {
        counted(span.as_ns() / HOUR, "hour")
    } else {
        seconds(span)
    }
}

fn stall(fault: &Fault, affected: &str) -> String {
    let Fault::Stall { after, span, places, at, times, until_overtaken, all_threads, .. } = fault
    else {
        unreachable!("the caller has matched a stall")
    };
    let span = seconds(*span);
    if let Some(group) = places {
        return format!(
            "stall threads of {affected} for {span} at rare system calls (group {group})"
        );
    }
    let Some(location) = at else {
        return format!("stall a thread of {affected} for {span}, after {after} calls");
    };
    let visit = u64::from(*after) + 1;
    let span = if *until_overtaken { format!("up to {span}") } else { span };
    let again = if *times > 1 { format!(", {times} times") } else { String::new() };
    if location == SOCKET_MESSAGE {
        return format!("delay message {visit} on {affected} for {span}{again}");
    }
    let others = if *all_threads { ", and all that follow it there" } else { "" };
    format!(
        "stall a thread of {affected} for {span} at visit {visit} of `{location}`{others}{again}"
    )
}

/// Removes the name of the machine on which a test command runs, which means nothing to its user.
///
/// Only the first mention counts, because the rest of a sentence may quote the program.
#[must_use]
pub fn without_test_machine(text: &str) -> String {
    const PHRASES: [(&str, &str); 10] = [
        ("On c0, thread", "Thread"),
        ("c0: thread", "thread"),
        ("c0: goroutine", "goroutine"),
        ("c0: task", "task"),
        ("c0 runs", "the test process"),
        (" on c0 ", " "),
        (" on c0:", ":"),
        (" on c0.", "."),
        (" of {c0}", ""),
        (" on {c0}", ""),
    ];
    if text == "c0" {
        return "test".to_owned();
    }
    let found =
        PHRASES.iter().filter_map(|(phrase, plain)| Some((text.find(phrase)?, phrase, plain)));
    found
        .min()
        .map_or_else(|| text.to_owned(), |(_, phrase, plain)| text.replacen(phrase, plain, 1))
}

/// A moment in seconds, to the microsecond.
#[must_use]
pub fn time(time: Time) -> String {
    time.to_string()
}

/// A span of virtual time, to the millisecond, or to the microsecond below 100 ms.
#[must_use]
pub fn seconds(span: Span) -> String {
    let us = span.as_ns() / 1_000;
    if us < 100_000 {
        return format!("{}.{:06} s", us / 1_000_000, us % 1_000_000);
    }
    format!("{}.{:03} s", us / 1_000_000, us % 1_000_000 / 1_000)
}

/// A number with thousands separators.
#[must_use]
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A number with its noun: `1 seed`, `2,000 seeds`.
#[must_use]
pub fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// A span of wall time in a suitable unit.
#[must_use]
pub fn wall(ns: u64) -> String {
    match ns {
        0..10_000_000 => format!("{}.{:02} ms", ns / 1_000_000, ns % 1_000_000 / 10_000),
        10_000_000..1_000_000_000 => format!("{} ms", ns / 1_000_000),
        1_000_000_000..60_000_000_000 => {
            format!("{}.{} s", ns / 1_000_000_000, ns % 1_000_000_000 / 100_000_000)
        }
        _ => format!("{}m {:02}s", ns / 60_000_000_000, ns % 60_000_000_000 / 1_000_000_000),
    }
}

/// A failure's signature, the hash by which failures are grouped, as 16 hexadecimal digits.
#[must_use]
pub fn signature(signature: u64) -> String {
    format!("{signature:016x}")
}

/// Shortens a string to about `max_chars`. The middle is left out, because a log line often ends
/// with its reason.
#[must_use]
pub fn abridged(text: &str, max_chars: usize) -> String {
    let all: Vec<char> = text.chars().collect();
    if all.len() <= max_chars {
        return text.to_owned();
    }
    let start = &all[..max_chars * 2 / 3];
    let end = &all[all.len() - max_chars / 3..];
    start.iter().chain(&['…']).chain(end).collect()
}

/// The name of a run: `seed 42`, or `a branch of seed 42` if it has left the course of that seed.
#[must_use]
pub fn run(seed: crate::engine::Seed, is_branch: bool) -> String {
    let branch = if is_branch { "a branch of " } else { "" };
    format!("{branch}seed {}", seed.number())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_mention_of_the_test_machine_is_removed() {
        let text = "An assertion on c0 does not hold: job lost on c0 too";
        assert_eq!(without_test_machine(text), "An assertion does not hold: job lost on c0 too");
        assert_eq!(without_test_machine("c0"), "test");
        assert_eq!(without_test_machine("c0: task run (shop.py:5)"), "task run (shop.py:5)");
    }

    #[test]
    fn formats_numbers_times_and_nodes() {
        assert_eq!([0, 999, 31_204, 1_000_000].map(count), ["0", "999", "31,204", "1,000,000"]);
        assert_eq!(time(Time::from_ns(1_847_000_999)), "1.847000s");
        assert_eq!(node(NodeIndex::new(4), 3), "c1");
        assert_eq!(node(NodeIndex::new(2), 3), "r2");
    }
}
