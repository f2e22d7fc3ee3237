//! Adds the blocked threads to the finding of a cluster that is stuck.
//!
//! `protosim-hangs` does the analysis, in forks of the machines. Other runs pay nothing for it.

use std::sync::Arc;

use protosim_engine::engine::NodeIndex;
use protosim_engine::run::{Finding, Part};
use protosim_hangs::{AsyncioTasks, Certainty, Subject};

use super::monitor::World;
use crate::machine::output;
use crate::property_names::{BECOMES_READY, REQUESTS_ANSWERED};

/// A wait is suspicious once it has taken this share of the time that the test allows for progress.
const LONG_WAIT_PERCENT: u64 = 25;

/// Inserts who waits for what after the finding's headline, and refines its signature.
pub(super) fn explain(world: &mut World, finding: &mut Finding) {
    let now = world.now();
    let config = &world.monitor().cluster.config;
    let long_wait =
        config.recovery_timeout().min(config.drain_timeout()).percent(LONG_WAIT_PERCENT);
    let mut subjects = subjects(world, finding);
    let Some(hang) = protosim_hangs::diagnose(&mut subjects, now, long_wait) else { return };

    // An error of the program says more than threads that may just be idle.
    let parts = &mut finding.message.parts;
    let is_error = |part: &Part| {
        let Part::Log { lines } = part else { return false };
        lines.iter().any(|line| output::is_error(line))
    };
    let is_secondary = hang.certainty == Certainty::Possible && parts.iter().any(is_error);
    let position = if is_secondary { parts.len() } else { 0 };
    parts.splice(position..position, hang.parts);
    match hang.certainty {
        Certainty::Possible => {}
        // The wait may be a mere symptom, so it can tell failures apart, but must not merge them.
        Certainty::Likely if !finding.place.is_empty() => {
            finding.place += &format!(", {}", hang.signature);
        }
        Certainty::Likely | Certainty::Stuck => finding.place = hang.signature,
    }
}

/// Adds the asyncio tasks of the suspects to the message. That takes a fork of each Python process,
/// so trials do without it.
pub(super) fn add_tasks(world: &mut World, finding: &mut Finding) {
    let config = Arc::clone(&world.monitor().cluster.config);
    let mut tasks = AsyncioTasks::default();
    for subject in subjects(world, finding).into_iter().filter(|subject| subject.is_suspect) {
        tasks.collect(subject.name, subject.kernel, |line| config.redact(line));
    }
    let parts = &mut finding.message.parts;
    // The waits of threads come first, and the story of a job follows.
    let position = parts.iter().position(|part| matches!(part, Part::Timeline { .. }));
    let position = position.unwrap_or(parts.len());
    parts.splice(position..position, tasks.details());
    parts.splice(0..0, tasks.deaths());
}

/// The running machines.
fn subjects<'a>(world: &'a mut World, finding: &Finding) -> Vec<Subject<'a>> {
    let config = &world.monitor().cluster.config;
    let is_about_startup = finding.property == BECOMES_READY;
    // Once a job is accepted, its client has nothing more to do with it.
    let is_about_workers =
        config.load.background.is_some() && finding.property != REQUESTS_ANSWERED;
    let servers = config.names.servers;

    let mut subjects = Vec::new();
    for (position, node) in (0..).zip(world.processes_mut()) {
        let Some(node) = node else { continue };
        let machine = &mut node.machine;
        let supervisor = &machine.supervisor;
        // A hang elsewhere must not hide why a machine fails to start.
        let is_suspect = if is_about_startup {
            !supervisor.is_ready()
        } else {
            !is_about_workers || position < servers
        };
        subjects.push(Subject {
            name: &supervisor.config.name,
            group: &supervisor.config.group,
            addresses: node
                .run_context
                .zone
                .borrow()
                .bridges
                .known_addresses(NodeIndex::new(position)),
            is_suspect,
            expectations: supervisor.expectations(),
            clock_offset: i128::from(machine.uptime) - i128::from(machine.now),
            kernel: &mut machine.kernel,
        });
    }
    subjects
}
