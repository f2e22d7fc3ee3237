//! Counts the instructions of each component with callgrind. The result does not depend on other
//! programs.
//!
//! `cargo run --release --bin sim-parts -- calm`, or `swarm`, `long` (two seeds of 10,000
//! requests), `broadcast` (the engine alone). Needs valgrind.

use std::collections::BTreeMap;
use std::process::Command;

use protosim_bench::simulator::by_us;
use protosim_bench::simulator::clusters::{SwarmConfig, run, sweep};
use vsr_sim::scenario::Overrides;

/// The component of a line of code, by a part of its file's path. The first match counts.
const PARTS: [(&str, &str); 22] = [
    ("engine/queue.rs", "queue"),
    ("engine/network.rs", "network"),
    ("engine/recent.rs", "network"),
    ("engine/decided.rs", "network"),
    ("/slab-", "network"),
    ("engine/random.rs", "network"),
    ("engine/trace.rs", "trace hash"),
    ("engine/disk/", "disks"),
    ("vsr-sim/src/engine/", "world"),
    ("engine/time.rs", "world"),
    ("vsr-sim/src/checkers/", "checkers"),
    ("cluster/monitor.rs", "checkers"),
    ("vsr-sim/src/cluster/", "clients, service, glue"),
    ("vsr-sim/src/faults/", "faults and scenario"),
    ("vsr-sim/src/scenario/", "faults and scenario"),
    ("linearizability/", "linearizability check"),
    ("vsr-core/src/", "replicas"),
    ("xxhash", "hashing (checksums, trace, packet_faults)"),
    ("malloc", "allocator"),
    ("mem", "copying and clearing"),
    ("library/", "standard library"),
    ("", "other"),
];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let what = arguments.first().map_or("calm", String::as_str);
    if arguments.get(1).is_some_and(|word| word == "bare") {
        println!("{} messages", messages_of(what));
        return;
    }
    let file = std::env::temp_dir().join(format!("vsr-sim-parts-{}.out", std::process::id()));
    let own = std::env::current_exe().expect("a path of its own");
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--compress-strings=no", "--compress-pos=no"])
        .arg(format!("--callgrind-out-file={}", file.display()))
        .arg(own)
        .args([what, "bare"])
        .output()
        .expect("valgrind is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    let messages: u64 = told.split(' ').next().and_then(|word| word.parse().ok()).expect("a count");
    let text = std::fs::read_to_string(&file).expect("callgrind wrote it");
    std::fs::remove_file(&file).expect("it was there");
    let parts = parts_of(&text);
    let all: u64 = parts.values().sum();
    let mut parts: Vec<_> = parts.into_iter().collect();
    parts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    println!("{what}: {messages} messages, {all} instructions, {} a message", all / messages);
    for (part, count) in parts {
        println!(
            "{part:36} {:>8} a message {:>4} in a hundred",
            count / messages,
            count * 100 / all
        );
    }
}

/// Runs one part, and returns the number of sent packets.
fn messages_of(what: &str) -> u64 {
    let long = Overrides { requests: Some(10_000), ..Overrides::default() };
    match what {
        "calm" => {
            run(&SwarmConfig { requests: 5_000, ..SwarmConfig::default() }.scenario()).messages
        }
        "swarm" => sweep(0..40, &Overrides::default()).messages,
        "long" => sweep(0..2, &long).messages,
        "broadcast" => by_us(10_000).messages,
        other => panic!("{other}: there are broadcast, calm, swarm and long"),
    }
}

/// Sums up the cost of each line by file. Calls are counted only in the called function.
fn parts_of(text: &str) -> BTreeMap<&'static str, u64> {
    let mut parts = BTreeMap::new();
    let (mut function, mut part) = ("other", "other");
    let mut is_call = false;
    let part_of = |path: &str| {
        let found = PARTS.iter().find(|(piece, _)| path.contains(piece));
        found.map_or("other", |(_, part)| *part)
    };
    for line in text.lines() {
        if let Some(path) = line.strip_prefix("fl=") {
            function = part_of(path);
            part = function;
        } else if let Some(path) = line.strip_prefix("fi=").or_else(|| line.strip_prefix("fe=")) {
            // Inlined code of the standard library counts for its caller.
            part = if path.contains("library/") { function } else { part_of(path) };
        } else if line.starts_with("calls=") {
            is_call = true;
        } else if line.starts_with(|first: char| first.is_ascii_digit()) {
            let cost = line.split(' ').nth(1).and_then(|word| word.parse().ok()).unwrap_or(0);
            if !std::mem::take(&mut is_call) {
                *parts.entry(part).or_insert(0_u64) += cost;
            }
        }
    }
    parts
}
