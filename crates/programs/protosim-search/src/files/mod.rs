//! The seeds that interrupt each way in which a server changes its files.
//!
//! A server is killed at each of its renames. And after each change, its disk is full or fails for
//! a moment while it goes on. Its memory may hide damage to its files, which takes a restart to show.
//! But a restart would also cure a server that is stuck, so only some runs have one.

use protosim_cluster::calm_run::FileChange;
use protosim_cluster::config::FaultKind;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{NodeSet, Span, Time};
use protosim_engine::faults::plan::CRASH_POINT;
use protosim_engine::faults::{Fault, Step, Trigger};

use crate::nemesis::batch::{self, Batch};
use crate::nemesis::{Conditions, EVEN_PPM, Plan, event, index_beside_random};

/// The size of a batch. An error in a server that is still restarting tests little.
const BATCH_SIZE_MAX: usize = 6;

/// A lap has at most this many batches. The next lap goes on with the others.
const LAP_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mishap {
    KillAtRename,
    FullDisk,
    FullDiskAndRestart,
    WriteError,
}

impl Mishap {
    const ALL: [Self; 4] =
        [Self::KillAtRename, Self::FullDiskAndRestart, Self::FullDisk, Self::WriteError];

    const fn kind(self) -> FaultKind {
        match self {
            Self::KillAtRename => FaultKind::Kill,
            Self::FullDisk | Self::FullDiskAndRestart | Self::WriteError => FaultKind::Disk,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Files;

impl Search for Files {
    fn name(&self) -> &'static str {
        "files"
    }

    fn fault_kind(&self) -> Option<FaultKind> {
        Some(FaultKind::Disk)
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        batches(draw).len().min(LAP_MAX) as u64
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let index = index_beside_random(draw, index)?;
        let mut scenario = Conditions::after_boot(draw)?.scenario;
        let (mishap, changes) = batch::nth(batches(draw), index)?;
        let mut plan = Plan::new(draw.config, &scenario, "files");
        plan.duration = draw.config.load.duration;
        plan.requests = draw.config.load.requests;
        for change in &changes {
            plan.interrupt(change, mishap);
        }
        if mishap == Mishap::FullDiskAndRestart
            || mishap == Mishap::WriteError && plan.stream.chance_ppm(EVEN_PPM)
        {
            plan.restart(changes.iter().map(|change| change.node).collect());
        }
        plan.spread_requests(&mut scenario, &draw.overrides);
        plan.add_to(&mut scenario);
        Some(scenario)
    }
}

fn batches<'a>(draw: &Draw<'a>) -> Vec<Batch<'a, Mishap, FileChange>> {
    let config = draw.config;
    let Some(calm) = draw.study.calm_run() else { return Vec::new() };
    let lists = Mishap::ALL.map(|mishap| {
        let applies = |change: &&FileChange| {
            config.allows_on(mishap.kind(), change.node)
                && draw.featured_kind().is_none_or(|kind| kind == mishap.kind())
                && (mishap != Mishap::KillAtRename || change.nth_rename.is_some())
        };
        (mishap, calm.servers.changes.iter().filter(applies).collect())
    });
    batch::split(&lists, lists.len(), BATCH_SIZE_MAX)
}

impl Plan<'_> {
    fn interrupt(&mut self, change: &FileChange, mishap: Mishap) {
        let node = self.names.name(change.node);
        let on = self.moment_after(change);
        match mishap {
            Mishap::KillAtRename => {
                let step = Step::on(on, Fault::Kill { node });
                self.push_for(step, 2, 10, "a server dies just after a rename");
            }
            Mishap::FullDisk | Mishap::FullDiskAndRestart => {
                // A short append fails only when it needs a new block, which may take a while.
                let step = Step::on(on, Fault::FullDisk { node, free: None });
                self.push_for(step, 1, 300, "a disk is full for a moment");
            }
            Mishap::WriteError => {
                let step = Step::on(on, Fault::WriteError { node });
                self.push_for(step, 1, 100, "a disk fails for a moment");
            }
        }
    }

    /// A name with a number may differ in this run, so the trigger then counts instead.
    fn moment_after(&self, change: &FileChange) -> Trigger {
        let node = Some(self.names.name(change.node));
        let (_, path) = change.text.split_once(" of ").unwrap_or_default();
        if !path.contains(char::is_numeric) {
            return Trigger { text: Some(change.text.clone()), ..event(CRASH_POINT, 1, node) };
        }
        match change.nth_rename {
            Some(nth) => event("Renamed", nth, node),
            None => event(CRASH_POINT, change.nth, node),
        }
    }

    /// Lets servers read their files again, when their load is nearly over.
    fn restart(&mut self, servers: NodeSet) {
        let at = Time::ZERO.plus(self.duration.percent(90));
        for node in servers.iter() {
            if let Some(stop) = self.restart_of(node) {
                self.add(Step::at(at, stop), Span::from_ms(100), "it reads its files again");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::FaultMix;
    use protosim_engine::engine::NodeIndex;

    use super::*;
    use crate::testing::{Fixture, faults};

    #[test]
    fn lap_kills_at_each_rename_and_fills_the_disk_with_and_without_a_restart() {
        let mut test = Fixture::new(FaultMix::Database);
        let change = |text: &str, nth, nth_rename| FileChange {
            node: NodeIndex::new(0),
            text: text.to_owned(),
            nth,
            nth_rename,
        };
        test.study.calm_run.as_mut().unwrap().servers.changes = vec![
            change("after `pwrite64` of /data/log", 1, None),
            change("after `rename` of /data/tmp7", 9, Some(2)),
        ];
        assert_eq!(Files.lap_length(&test.seed(0)), 4);
        let scenarios = test.scenarios(&Files, 4);
        let names = |index: usize| Vec::from_iter(faults(&scenarios[index]).map(Fault::name));
        assert_eq!(names(0), ["kill"]);
        assert_eq!(names(1), ["full-disk", "full-disk", "kill"]);
        assert_eq!(names(2), ["full-disk", "full-disk"]);
        assert_eq!(names(3)[..2], ["write-error", "write-error"]);

        let [named, counted] = [0, 1].map(|step| scenarios[1].steps[step].on.clone().unwrap());
        assert_eq!(named.text.as_deref(), Some("after `pwrite64` of /data/log"));
        assert_eq!((counted.kind.as_deref(), counted.nth), (Some("Renamed"), 2));
    }
}
