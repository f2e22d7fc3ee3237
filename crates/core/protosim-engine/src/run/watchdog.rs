//! Reports a step that never returns, such as one with an endless loop.
//!
//! Nothing can stop such a step, so there is no verdict and no shrinking. The watchdog names the
//! seed and the step, and ends the whole process.
//!
//! A *step* is one call of the code under test. Each world publishes its current step in a `Pulse`,
//! and one background thread reads all of them every second.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the watchdog is outside of all simulations"
)]

use std::io::{Write as _, stderr};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;
use std::{env, thread};

use super::{Driven, FindingKind, Watched};
use crate::engine::pulse::{MessageOrigin, OpenStep, Pulse};
use crate::engine::{Process as _, Seed};
use crate::format;
use crate::names::NodeNames;
use crate::scenario::Scenario;

/// The variable that sets the longest time of a step in seconds.
const LIMIT_VARIABLE: &str = "PROTOSIM_STEP_SECONDS";

/// The longest time of a step in seconds: ten, unless `PROTOSIM_STEP_SECONDS` is set.
fn limit() -> u64 {
    env::var(LIMIT_VARIABLE).ok().and_then(|text| text.parse().ok()).unwrap_or(10)
}

/// The runs of all threads.
static RUNS: Mutex<Vec<Run>> = Mutex::new(Vec::new());

fn runs() -> MutexGuard<'static, Vec<Run>> {
    RUNS.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
struct Run {
    pulse: Arc<Pulse>,
    seed: Seed,
    /// The scenario, if it is a branch. No seed repeats it, and it may exist only in memory.
    branch: Option<Scenario>,
    /// The title of a scenario that was not drawn.
    title: String,
    names: NodeNames,
    message_kinds: &'static [&'static str],
    /// The step that was running at the last poll.
    last_step: Option<OpenStep>,
    /// How many polls in a row have found that step again.
    stuck_seconds: u64,
}

/// Watches the steps of a run until it is dropped.
#[derive(Debug)]
pub struct Watchdog(Arc<Pulse>);

impl Watchdog {
    /// Watches the run of `scenario` in `world`.
    #[must_use]
    pub fn new<G: Driven>(scenario: &Scenario<G>, world: &Watched<G>) -> Self {
        Self::watch(Run {
            pulse: world.pulse(),
            seed: scenario.reported_seed(),
            branch: (!scenario.branches.is_empty()).then(|| scenario.clone().untyped()),
            title: scenario.title.clone(),
            names: scenario.names(),
            message_kinds: G::Node::MESSAGE_KINDS,
            last_step: None,
            stuck_seconds: 0,
        })
    }

    fn watch(run: Run) -> Self {
        static STARTED: Once = Once::new();
        STARTED.call_once(|| drop(thread::spawn(poll_forever)));
        let pulse = Arc::clone(&run.pulse);
        runs().push(run);
        Self(pulse)
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        runs().retain(|run| !Arc::ptr_eq(&run.pulse, &self.0));
    }
}

/// Counts polls instead of reading a clock, so that a suspended process does not look stuck.
#[expect(clippy::exit, reason = "a thread that is stuck cannot be ended alone")]
fn poll_forever() {
    let limit = limit().max(1);
    loop {
        thread::sleep(Duration::from_secs(1));
        for run in runs().iter_mut() {
            let previous = std::mem::replace(&mut run.last_step, run.pulse.open_step());
            let Some(step) = run.last_step else { continue };
            if previous != Some(step) {
                run.stuck_seconds = 0;
                continue;
            }

            run.stuck_seconds += 1;
            if run.stuck_seconds >= limit {
                run.print_failure(&step);
                std::process::exit(FindingKind::Panic.exit_code().into());
            }
        }
    }
}

impl Run {
    /// Prints a failure that has no verdict, and how to repeat it.
    fn print_failure(&self, step: &OpenStep) {
        let name = format::run(self.seed, self.branch.is_some());
        let what = self.describe(step, self.stuck_seconds);
        let text = format!(
            "\nFAIL  {name}  endless step\n\n  {what}\n\n  reproduce   {}\n  \
             no loop?    {LIMIT_VARIABLE}=600 gives each step more time\n\n",
            self.reproduction()
        );
        // `cargo test` would swallow the output of `eprint`.
        stderr().write_all(text.as_bytes()).ok();
    }

    fn reproduction(&self) -> String {
        let Some(branch) = &self.branch else {
            let seed = self.seed.number();
            return format!(
                "PROTOSIM_SEED={seed} cargo test, or `run --seed {seed}` with the same flags"
            );
        };
        // The output is all that a CI job keeps of a process that ends in this way.
        let json = serde_json::to_string(&branch.spelled()).expect("a scenario can be written");
        format!(
            "save the next line as a file, and pass it to `replay` or in PROTOSIM_SCENARIO\n{json}"
        )
    }

    fn describe(&self, step: &OpenStep, seconds: u64) -> String {
        let node = self.names.label(step.node);
        let time = step.time;
        let mut text = format!("{node} has not returned for {seconds} s from its step at {time}");
        if let Some(MessageOrigin { from, kind }) = step.message {
            let kind = self.message_kinds[usize::from(kind)];
            let from = self.names.label(from);
            text += &format!(", in which it takes {kind} from {from}");
        }
        if !self.title.is_empty() {
            text += &format!("\n  The run is a scenario, which `replay` repeats: {}", self.title);
        }
        text
    }
}
