//! Records probes, and compares the simulator with the records.
//!
//! `linux.txt` has what each probe has printed on Linux. This executable also starts itself: with
//! `--play` as one of the two programs, and with `--stage` to build the real network around them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use libtest_mimic::{Arguments, Failed, Trial};

use crate::probe::Probe;
use crate::{addresses, buffers, faults, real, simulated};

const KEPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/two_machines/linux.txt");

fn probes() -> impl Iterator<Item = &'static Probe> {
    [addresses::PROBES, buffers::PROBES, faults::PROBES].into_iter().flatten()
}

/// The heading and the output of each probe, by name. A heading names the probe and the kernel.
fn kept() -> BTreeMap<String, (String, String)> {
    let text = std::fs::read_to_string(KEPT).expect("the results of Linux are in the repository");
    let section = |section: &str| {
        let (heading, output) = section.split_once('\n')?;
        let name = heading.split(',').next()?.to_owned();
        Some((name, (heading.to_owned(), output.trim_end().to_owned())))
    };
    text.split("## ").filter_map(section).collect()
}

fn record(word: &str) {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").expect("this is Linux");
    let version = release.trim().split('-').next().unwrap_or_default();
    let outputs = real::run(probes().filter(|probe| probe.name.contains(word)));
    let mut results = kept();
    for (name, output) in outputs {
        results.insert(name.to_owned(), (format!("{name}, on Linux {version}"), output));
    }
    let mut text = String::new();
    for (heading, output) in probes().filter_map(|probe| results.get(probe.name)) {
        write!(text, "## {heading}\n{output}\n\n").expect("strings have room");
    }
    std::fs::write(KEPT, text.trim_end().to_owned() + "\n").expect("the repository is writable");
}

fn compare(probe: &Probe) -> Result<(), Failed> {
    let (heading, real) = kept().remove(probe.name).ok_or("the probe has not been recorded")?;
    let simulated = simulated::run(probe);
    if simulated != real {
        return Err(format!("{heading}:\n{real}\n\nsimulated:\n{simulated}").into());
    }
    Ok(())
}

pub(crate) fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let named = |name| probes().find(|probe| probe.name == name).expect("the probe exists");
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["--play", name, side, start] => named(name).play(side, start),
        ["--stage", name] => real::stage(named(name)),
        ["--record"] => record(""),
        ["--record", word] => record(word),
        _ => {
            let trials = probes().map(|probe| Trial::test(probe.name, move || compare(probe)));
            libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit();
        }
    }
}
