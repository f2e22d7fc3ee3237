//! Runs a second test in a process of its own, beside the selected one.
//!
//! Both tests begin at the same moment. The neighbor is only there to disturb the selected test, so its
//! own result does not count. Other seeds swap the two.

use std::collections::VecDeque;
use std::sync::Arc;

use protosim_cluster::machine::{Machine, Purpose};
use protosim_kernel::Job;

use super::launch::{Launch, Reporting, Scope};
use super::plugin::{PluginEvent, Report, write_resume_file};

/// What the neighbor's process is started as.
pub(super) const PURPOSE: Purpose = Purpose::Attached(0);

/// Tells a plugin to give its process the ID of another worker. Tests use that to avoid clashes.
const VARIABLE: &str = "PROTOSIM_NEIGHBOR";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The neighbor's runner is on the way to the test.
    Starting,
    /// The neighbor waits for the run to begin.
    Ready,
    Running,
    Exited,
}

#[derive(Clone, Debug)]
pub(super) struct Neighbor {
    launch: Launch,
    stage: Stage,
    job: Option<Job>,
    unanswered: VecDeque<PluginEvent>,
}

impl Neighbor {
    /// Gets a `test` of the `launch` ready. That is the name which its runner knows.
    pub(super) fn prepare(machine: &mut Machine, launch: &Launch, test: String) -> Self {
        let mut neighbor = Self {
            launch: launch.clone(),
            stage: Stage::Ready,
            job: None,
            unanswered: VecDeque::new(),
        };
        if launch.reporting == Reporting::Plugin {
            write_resume_file(machine, &[test]);
            neighbor.stage = Stage::Starting;
            neighbor.start(machine);
        } else {
            neighbor.launch.scope = Scope::Test(test);
        }
        neighbor
    }

    fn start(&mut self, machine: &mut Machine) {
        let mut program = self.launch.scoped_program();
        let environment = &mut Arc::make_mut(&mut program).command.environment;
        environment.push((VARIABLE.to_owned(), "1".to_owned()));
        machine.supervisor.start(&mut machine.kernel, PURPOSE, program);
        self.job = machine.supervisor.job(PURPOSE);
    }

    pub(super) fn is_starting(&self) -> bool {
        self.stage == Stage::Starting
    }

    /// Takes a line of a plugin. Returns whether it was the neighbor's.
    pub(super) fn read(&mut self, job: Job, line: &str) -> bool {
        if self.job != Some(job) {
            return false;
        }
        self.unanswered.extend(Report::parse(line).map(|report| report.event));
        true
    }

    /// Answers its plugin, until the test is ready.
    pub(super) fn answer(&mut self, machine: &mut Machine) {
        while self.stage != Stage::Ready
            && let Some(job) = self.job
            && let Some(event) = self.unanswered.front()
        {
            if *event == PluginEvent::Ready && self.stage == Stage::Starting {
                self.stage = Stage::Ready;
                return;
            }
            let line = if *event == PluginEvent::Collected { "order\n" } else { "run 0\n" };
            machine.kernel.answer(job, line);
            self.unanswered.pop_front();
        }
    }

    /// Lets the test begin.
    pub(super) fn begin(&mut self, machine: &mut Machine) {
        if self.stage != Stage::Ready {
            return;
        }
        self.stage = Stage::Running;
        if self.job.is_none() {
            self.start(machine);
        }
    }

    pub(super) const fn note_exit(&mut self) {
        self.stage = Stage::Exited;
    }
}
