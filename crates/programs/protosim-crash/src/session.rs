//! The threads that run a test, and the reasons for which their work must start over.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "workers are outside of all simulations"
)]

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _, Read as _};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use protosim_harness::cli::CliError;
use protosim_linux::{Host, HostView, SpinLoop};

use crate::options::Test;
use crate::run::{Abort, Launcher};
use crate::tester::{Tester, Verdicts, lock};

pub(crate) type Thread<T> = JoinHandle<Result<T, Abort>>;

/// What the threads of one attempt share.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) launcher: Launcher,
    pub(crate) verdicts: Arc<Mutex<Verdicts>>,
    view: Arc<HostView>,
    /// The loops that wait without a system call. A run that finds a new one may not repeat.
    spin_loops: Arc<Mutex<BTreeSet<SpinLoop>>>,
}

/// Calls `attempt` until it ends for good. The inner error says why there is no verdict.
pub(crate) fn run<T>(
    mut test: Test,
    mut attempt: impl FnMut(&Session) -> Result<T, Abort>,
) -> Result<Result<T, String>, CliError> {
    let view = Arc::new(HostView::new(test.environment.host.clone(), None));
    let spin_loops = Arc::<Mutex<BTreeSet<_>>>::default();
    test.input = io::stdin().is_terminal().then(Vec::new);
    loop {
        let known = lock(&spin_loops).len();
        let result = attempt(&Session {
            launcher: Launcher { test: Arc::new(test.clone()), is_stopped: Arc::default() },
            verdicts: Arc::default(),
            view: Arc::clone(&view),
            spin_loops: Arc::clone(&spin_loops),
        });
        view.check();
        if let Some(path) = view.changes().exposed.first() {
            return Ok(Err(format!("{path} has changed on the host in the meantime")));
        }
        let reason = match result {
            Ok(value) => return Ok(Ok(value)),
            Err(Abort::Invalid(error)) => return Err(error),
            // Reading it only now avoids waiting for an inherited pipe that the command ignores.
            Err(Abort::NeedsInput) => {
                io::stdin().read_to_end(test.input.insert(Vec::new()))?;
                continue;
            }
            Err(Abort::Diverged) if lock(&spin_loops).len() != known => continue,
            Err(Abort::Diverged) => "two runs with the same inputs differ".to_owned(),
            Err(Abort::Failed(reason)) => reason,
            Err(Abort::Stopped) => "the run without faults has not ended yet".to_owned(),
        };
        return Ok(Err(reason));
    }
}

impl Session {
    /// Starts a thread that makes the reference run, and then does `work`. An error stops the others.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        work: impl FnOnce(Tester) -> Result<T, Abort> + Send + 'static,
    ) -> Thread<T> {
        self.spawn_with_host(|session, host| {
            let tester = Tester::new(host, &session.launcher, Arc::clone(&session.verdicts))?;
            lock(&session.spin_loops).extend(host.spin_loops());
            work(tester)
        })
    }

    /// Starts a thread that does `work` with a host of its own. An error stops the others.
    pub(crate) fn spawn_with_host<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self, &Host) -> Result<T, Abort> + Send + 'static,
    ) -> Thread<T> {
        let session = self.clone();
        let on_host = move || {
            let host = Host::with_view(Arc::clone(&session.view))
                .map_err(|error| Abort::Invalid(CliError::usage(error)))?;
            for known in &*lock(&session.spin_loops) {
                host.add_spin_loop(known.clone());
            }
            let result = work(&session, &host);
            lock(&session.spin_loops).extend(host.spin_loops());
            if result.is_err() {
                session.set_stopped(true);
            }
            result
        };
        thread::spawn(|| {
            let mut result = Err(Abort::Stopped);
            // This lets the worker handle system calls inside the programs' own processes.
            protosim_linux::migrating(|| result = on_host());
            result
        })
    }

    /// While this is set, all runs end with [`Abort::Stopped`].
    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        self.launcher.is_stopped.store(is_stopped, Ordering::Relaxed);
    }
}

pub(crate) fn join<T>(thread: Thread<T>) -> Result<T, Abort> {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
