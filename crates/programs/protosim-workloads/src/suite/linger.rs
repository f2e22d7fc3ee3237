//! Keeps the process of a finished test alive, to see whether it has a thread that is blocked for good.
//!
//! Most runs leave no more threads than the calm run, and counting those is cheap. Only the others get
//! a look at the stacks, which needs a fork. A thread is stuck if it is at a place where the calm run
//! leaves none, and if it is still in the same wait at a second look, a minute later.

use protosim_cluster::machine::Machine;
use protosim_cluster::suite::{BLOCKED_FOR_GOOD, Leftovers};
use protosim_engine::engine::Span;
use protosim_hangs::{Survivor, survivors};

use super::origin;

/// The threads are counted after each of these times. The first look follows the last one.
const COUNTS: [Span; 5] =
    [Span::ZERO, Span::from_ms(1), Span::from_ms(10), Span::from_ms(100), Span::from_secs(1)];

/// A test that has failed lingers only for this time.
const AFTER_FAILURE: Span = Span::from_ms(1);

/// The first look comes early if the threads have taken this many turns. Some tests leave whole
/// clusters running.
const TURNS_BEFORE_LOOK: u64 = 2_000;

/// The time until the second look, which outlasts the usual timeouts.
const PATIENCE: Span = Span::from_secs(60);

/// A process that takes more turns than this is too busy for that, and gets the benefit of the doubt.
const TURNS_MAX: u64 = 300_000;

/// How often the turns of a lingering process are counted.
const POLL_INTERVAL: Span = Span::from_secs(1);

/// Why a test lingers.
#[derive(Clone, Debug)]
pub(super) enum Reason {
    /// This is the test's calm run, whose leftovers are recorded.
    Calm,
    /// The test has passed, and usually leaves these behind.
    Passed(Leftovers),
    /// A hostile network has kept the test from cleaning up. The value is what the test usually
    /// leaves behind.
    Disrupted(Leftovers),
    /// The test has failed while a goroutine is held, and may not have cleaned up. But that
    /// goroutine must not panic when it goes on.
    Failed,
}

/// What has become of the threads of a test.
#[derive(Debug)]
pub(super) enum Remains {
    /// The result of a [calm run](Reason::Calm).
    Recorded(Leftovers),
    Harmless,
    /// With the text of the failure.
    Stuck(String),
}

#[derive(Clone, Debug)]
enum Stage {
    /// The index of the next count.
    Counting(usize),
    /// The threads that may be stuck, and the time of the second look.
    Watching(Vec<Survivor>, u64),
}

#[derive(Clone, Debug)]
pub(super) struct Linger {
    pub(super) test: String,
    reason: Reason,
    /// The thread that has run the test.
    tid: u32,
    /// The threads that cannot be the test's leftovers.
    ignored: Vec<u32>,
    /// The time of the run at which the test has begun to linger, in nanoseconds, and the machine's
    /// turns until then.
    began_at: u64,
    turns_before: u64,
    stage: Stage,
    /// When [`Self::poll`] has work.
    pub(super) deadline: u64,
}

impl Linger {
    /// Ends all delays, so that each thread can finish its work.
    pub(super) fn begin(
        machine: &mut Machine,
        test: String,
        reason: Reason,
        tid: u32,
        ignored: Vec<u32>,
    ) -> Self {
        machine.kernel.take_delays();
        Self {
            test,
            reason,
            tid,
            ignored,
            began_at: machine.now,
            turns_before: machine.kernel.turns(),
            stage: Stage::Counting(0),
            deadline: machine.now,
        }
    }

    /// Returns `None` while the process must live on.
    pub(super) fn poll(&mut self, machine: &mut Machine) -> Option<Remains> {
        if machine.now < self.deadline {
            return None;
        }
        let turns = machine.kernel.turns() - self.turns_before;
        match &self.stage {
            Stage::Counting(index) => self.count(machine, *index, turns),
            Stage::Watching(..) if turns > TURNS_MAX => Some(Remains::Harmless),
            Stage::Watching(_, until) if machine.now < *until => {
                self.deadline = machine.now + POLL_INTERVAL.as_ns();
                None
            }
            Stage::Watching(suspects, _) => {
                let mut stuck = survivors(&mut machine.kernel, self.tid, &self.ignored);
                stuck.retain(|survivor| suspects.contains(survivor));
                Some(describe(&stuck).map_or(Remains::Harmless, Remains::Stuck))
            }
        }
    }

    fn count(&mut self, machine: &mut Machine, index: usize, turns: u64) -> Option<Remains> {
        let goroutines = machine.kernel.goroutines_at_exit_gate();
        let threads = goroutines.unwrap_or_else(|| {
            let siblings = machine.kernel.siblings(self.tid);
            let new = siblings.iter().filter(|tid| !self.ignored.contains(tid));
            u32::try_from(new.count()).unwrap_or(u32::MAX)
        });
        let is_clean = match &self.reason {
            Reason::Calm => threads == 0,
            Reason::Passed(usual) => threads <= usual.threads,
            Reason::Failed => COUNTS[index] >= AFTER_FAILURE,
            // Its goroutines cannot be counted if it has never reached its exit.
            Reason::Disrupted(usual) => threads <= usual.threads && goroutines.is_some(),
        };
        if is_clean {
            let is_calm = matches!(self.reason, Reason::Calm);
            return Some(if is_calm {
                Remains::Recorded(Leftovers::default())
            } else {
                Remains::Harmless
            });
        }
        if let Some(next) = COUNTS.get(index + 1).filter(|_| turns < TURNS_BEFORE_LOOK) {
            self.stage = Stage::Counting(index + 1);
            self.deadline = self.began_at + next.as_ns();
            return None;
        }

        let mut all = survivors(&mut machine.kernel, self.tid, &self.ignored);
        if let Reason::Calm = self.reason {
            let functions = all.into_iter().map(|survivor| survivor.site.function).collect();
            return Some(Remains::Recorded(Leftovers {
                threads,
                functions,
                ..Leftovers::default()
            }));
        }
        all.retain(|survivor| is_suspect(survivor, &self.reason));
        if all.is_empty() {
            return Some(Remains::Harmless);
        }
        self.stage = Stage::Watching(all, machine.now + PATIENCE.as_ns());
        self.deadline = machine.now + POLL_INTERVAL.as_ns();
        None
    }
}

/// Whether it is a failure if this thread stays where it is.
fn is_suspect(Survivor { site, blockage, .. }: &Survivor, reason: &Reason) -> bool {
    let Some(blockage) = blockage else { return false };
    match reason {
        Reason::Calm | Reason::Failed => false,
        // If a test leaves its servers running, another schedule finds them idle at other places.
        Reason::Passed(usual) if blockage.may_be_idle => usual.functions.is_empty(),
        Reason::Passed(usual) => !usual.functions.contains(&site.function),
        Reason::Disrupted(usual) => {
            !blockage.may_be_idle
                && !usual.functions.contains(&site.function)
                && !origin::is_test_file(&site.file)
        }
    }
}

/// The text of the failure, if any thread is `stuck`.
fn describe(stuck: &[Survivor]) -> Option<String> {
    // The idle threads often just wait for the others.
    let is_idle =
        |survivor: &&Survivor| survivor.blockage.as_ref().is_some_and(|own| own.may_be_idle);
    let Survivor { label, site, frames, blockage } = stuck.iter().min_by_key(is_idle)?;
    let function = site.function.rsplit('/').next().unwrap_or_default();
    let object = &blockage.as_ref()?.object;
    let mut text = format!(
        "{BLOCKED_FOR_GOOD} {function}\n\
         A minute after the test, {label} still waits for {object}. Without delays, none is left there:\n"
    );
    for frame in frames {
        text += &format!("  {frame}\n");
    }
    if stuck.len() > 1 {
        text += &format!("Also blocked: {} more\n", stuck.len() - 1);
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use protosim_hangs::Blockage;
    use protosim_kernel::platform::Frame;

    use super::*;

    fn blocked(function: &str, file: &str, may_be_idle: bool) -> Survivor {
        Survivor {
            label: String::new(),
            site: Frame { function: function.to_owned(), file: file.to_owned(), line: None },
            frames: Vec::new(),
            blockage: Some(Blockage { object: String::new(), may_be_idle, since: None }),
        }
    }

    #[test]
    fn idle_wait_is_suspect_only_if_the_calm_run_cleans_up_everything() {
        let untidy = Leftovers { functions: ["lead".to_owned()].into(), ..Leftovers::default() };
        let untidy = Reason::Passed(untidy);
        let idle = blocked("follow", "raft.go", true);
        assert!(is_suspect(&idle, &Reason::Passed(Leftovers::default())));
        assert!(!is_suspect(&idle, &untidy));
        assert!(is_suspect(&blocked("follow", "raft.go", false), &untidy));
        assert!(!is_suspect(&blocked("lead", "raft.go", false), &untidy));
    }

    #[test]
    fn hostile_network_excuses_idle_threads_and_those_of_the_test() {
        let reason = Reason::Disrupted(Leftovers::default());
        assert!(is_suspect(&blocked("reply", "/src/raft.go", false), &reason));
        assert!(!is_suspect(&blocked("reply", "/src/raft.go", true), &reason));
        assert!(!is_suspect(&blocked("reply", "/src/raft_test.go", false), &reason));
    }
}
