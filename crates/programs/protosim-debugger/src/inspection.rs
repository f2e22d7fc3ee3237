//! Stops time in a run, and starts the tool that the user has asked for. Each tool works in forks,
//! so the run itself stays as it was.
//!
//! `--exec` and `--gdb` create an `Inspection`, and the cluster calls `inspect` with the time of
//! `--at`, if any. The result `None` means that this attempt at the run might not repeat exactly,
//! so the cluster must start it again first.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use protosim_cluster::Simulation;
use protosim_cluster::tap::Inspector;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Time;
use protosim_kernel::Tracer;

use crate::gdb::{self, Debuggee, Timeline};
use crate::{command, shell};

#[derive(Debug)]
pub(crate) enum Tool {
    Command(String),
    Shell,
    Gdb {
        /// The number of a process in the printed list, if the user has chosen one.
        process: Option<usize>,
    },
}

/// A tool, and the machine that it inspects.
#[derive(Debug)]
pub(crate) struct Inspection {
    pub(crate) machine: String,
    pub(crate) tool: Tool,
    /// Whether the user has chosen a moment with `--at`.
    pub(crate) has_moment: bool,
}

impl Inspector for Inspection {
    fn machine(&self) -> &str {
        &self.machine
    }

    fn needs_moment(&self) -> bool {
        self.has_moment
    }

    fn inspect(
        &self,
        run: &mut Simulation,
        moment: Option<Time>,
    ) -> Option<Result<(), Diagnostic>> {
        if !run.has_booted() {
            let error = Diagnostic::new("the boot fails, so the run has no moment to stop at");
            return Some(Err(error.hint("use --logs, --strace or --files")));
        }

        let machine = &self.machine;
        let result = match &self.tool {
            Tool::Command(line) => {
                run.visit(moment, machine, |fork| command::run(fork, machine, line))?
            }
            Tool::Shell => run.visit(moment, machine, |fork| shell::run(fork, machine))?,
            Tool::Gdb { process } => {
                let origin = InCluster { run: run.fork(), machine: machine.clone() };
                let timeline = Timeline::record(Box::new(origin), machine);
                // gdb moves by replaying, so the recording must repeat exactly.
                if !run.is_reproducible() {
                    return None;
                }
                gdb::serve(timeline, sysroot(run, machine), *process, moment)
            }
        };
        if let Some(moment) = moment {
            run.stop_at(moment);
        }
        Some(result)
    }
}

/// The host directory in which gdb finds a machine's executables and libraries.
fn sysroot<'a>(run: &'a Simulation, name: &str) -> &'a str {
    let machine = run.config().machines.iter().find(|machine| machine.name == name);
    let container = machine.and_then(|machine| machine.container.as_ref());
    container.map_or("/", |container| &container.image.path)
}

/// One machine in the run of a cluster.
struct InCluster {
    run: Simulation,
    machine: String,
}

impl Debuggee for InCluster {
    fn fork(&mut self, tracer: Option<&Rc<RefCell<Tracer>>>) -> Box<dyn Debuggee> {
        let run = match tracer {
            Some(tracer) => {
                self.run.fork_with(&self.machine, &|kernel| kernel.set_tracer(Rc::clone(tracer)))
            }
            None => self.run.fork(),
        };
        Box::new(Self { run, machine: self.machine.clone() })
    }

    fn now(&self) -> Time {
        self.run.now()
    }

    fn run_until(&mut self, time: Time) {
        self.run.run_until(time);
    }

    fn time_turns(self: Box<Self>) -> BTreeMap<u64, Time> {
        self.run.time_turns(&self.machine)
    }
}
