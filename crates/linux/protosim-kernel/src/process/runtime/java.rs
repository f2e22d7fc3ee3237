//! Gives Java's threads preemption points: before each use of a field or an array, each call, and
//! each `synchronized` block in the user's classes.
//!
//! `hooks` makes the JVM's interpreter trap there, unless a class is *muted*. `frames` names the
//! code, and `layout` locates the JVM's data for both. A method has no points once the JIT compiler
//! has compiled it, which takes some hundred calls.
//!
//! A class is identified by the address of its constant pool.

mod frames;
mod hooks;
mod layout;

use std::collections::{BTreeMap, BTreeSet};

use self::hooks::Hooks;
use self::layout::Layout;
use super::budget::{Budget, HOLD_COST};
use super::{Driver, Pause, budget, is_searching, note_hidden_points, with_driver};
use crate::abi::*;
use crate::call::Call;
use crate::clock::{MILLISECOND, Nanos};
use crate::platform::{Frame, MACHINE, Trap, Turn};
use crate::process::{Pid, interleaving};

/// The packages of the JDK, of other languages' runtimes, of test frameworks and of loggers.
const FOREIGN_PACKAGES: &str = "java/ javax/ jdk/ sun/ com/sun/ kotlin/ scala/ groovy/ \
    org/codehaus/groovy/ clojure/lang/ junit/ org/junit/ org/opentest4j/ org/testng/ org/hamcrest/ \
    org/assertj/ org/mockito/ net/bytebuddy/ org/jacoco/ org/apache/maven/ org/gradle/ org/slf4j/ \
    ch/qos/logback/ org/apache/log4j/ org/apache/logging/ protosim/";

/// After this many stops, a class *rests*: it is muted for a while, or until a thread starts. So a
/// hot loop runs at full speed, and leaves the budget to other code.
const STOPS_BEFORE_REST: u32 = 1_000;
const REST: Nanos = 500 * MILLISECOND;

/// Priorities only reorder threads that are ready together. So some runs also hold all threads at
/// one in so many bytecodes, while others wake up or start.
const HOLD_ODDS: [Option<u64>; 4] = [None, None, Some(16), Some(128)];
const HOLDS: [Nanos; 3] = [MILLISECOND, 4 * MILLISECOND, 12 * MILLISECOND];

/// In one of this many runs, half of the threads are held before they first enter the user's code.
/// A hold at a random thread start would mostly hit the JVM's own threads.
const LATE_STARTS_ONE_IN: u64 = 4;

/// A thread may be spinning after this many stops without a system call. It then waits for those that
/// are ready or held. Once its loop is compiled with counters, no cycle of states would reveal it.
const STOPS_OF_A_SPIN: u32 = 200;
const SPIN_BACKOFF: Nanos = MILLISECOND;

#[derive(Clone, Debug)]
pub(super) struct Jvm {
    layout: Layout,
    hooks: Option<Hooks>,
    /// The stops of each of the user's classes since the last rest.
    stops: BTreeMap<u64, u32>,
    resting: BTreeSet<u64>,
    rest_ends: Nanos,
    /// The end of the hold at each bytecode that has had one since then.
    holds: BTreeMap<u64, Nanos>,
    /// Separate from that of stops, which must go on during a hold to notice spinning threads.
    hold_budget: Budget,
    /// The threads that have entered the user's code, each with its stops since its last system call.
    streaks: BTreeMap<Pid, u32>,
}

/// Runs one turn of the caller. It continues through the traps that only mute a class.
pub(super) fn run(
    call: &mut Call<'_>,
    turn: &mut Turn,
    has_new_thread: bool,
) -> (Trap, Option<Pause>) {
    if is_searching(call) {
        with_jvm(call, |jvm, call| jvm.arm(call, has_new_thread));
    }
    loop {
        let trap = interleaving::run(call, turn);
        if trap == Trap::Call {
            with_jvm(call, |jvm, call| jvm.end_streak(call.tid));
        }
        if !with_jvm(call, |jvm, call| jvm.is_own_trap(call, &trap)) {
            return (trap, None);
        }
        if let Some(pause) = with_jvm(call, Jvm::at_bytecode) {
            return (Trap::Reached, Some(pause));
        }
        turn.is_resuming = false;
    }
}

fn with_jvm<T>(call: &mut Call<'_>, work: impl FnOnce(&mut Jvm, &mut Call<'_>) -> T) -> T {
    let result = with_driver(call, |driver, call| {
        let Driver::Java(jvm) = driver else { return None };
        Some(work(jvm, call))
    });
    result.expect("the process is a JVM")
}

impl Jvm {
    pub(super) fn attach(call: &mut Call<'_>) -> Option<Self> {
        // The hooks are machine code.
        if MACHINE != "x86_64" {
            return None;
        }
        note_hidden_points(call);
        Some(Self {
            layout: Layout::read(call)?,
            hooks: None,
            stops: BTreeMap::new(),
            resting: BTreeSet::new(),
            rest_ends: 0,
            holds: BTreeMap::new(),
            hold_budget: Budget::default(),
            streaks: BTreeMap::new(),
        })
    }

    pub(super) fn start_over(&mut self) {
        // The next turn under a schedule then wakes the classes that rest.
        self.rest_ends = 0;
        self.hold_budget = Budget::default();
        self.streaks.clear();
    }

    /// Prepares the hooks before the caller runs. The JVM starts several threads between generating
    /// its interpreter and calling `main`, so those are the times to try installing them.
    fn arm(&mut self, call: &mut Call<'_>, has_new_thread: bool) {
        if has_new_thread && self.hooks.is_none() {
            self.hooks = Hooks::install(call, &self.layout);
        }
        let Some(hooks) = &self.hooks else { return };
        let now = call.kernel.now();
        if self.rest_ends <= now {
            self.rest_ends = now + REST;
            self.holds.clear();
        } else if !has_new_thread {
            return;
        }
        self.stops.clear();
        for class in std::mem::take(&mut self.resting) {
            hooks.unmute(call, class);
        }
    }

    /// `None` unless the caller has stopped in a hook.
    pub(super) fn current_class(&self, call: &mut Call<'_>) -> Option<u64> {
        self.hooks.as_ref()?.class_of(&call.thread().registers)
    }

    fn is_own_trap(&self, call: &mut Call<'_>, trap: &Trap) -> bool {
        matches!(trap, Trap::Fault { signal, .. } if u32::from(*signal) == SIGTRAP)
            && self.current_class(call).is_some()
    }

    fn at_bytecode(&mut self, call: &mut Call<'_>) -> Option<Pause> {
        let class = self.current_class(call)?;
        let hooks = self.hooks.as_ref()?;
        if !self.stops.contains_key(&class)
            && frames::class_name(call, &self.layout, class).is_none_or(|name| is_foreign(&name))
        {
            hooks.mute(call, class);
            return None;
        }

        let stops = self.stops.entry(class).or_default();
        // The hooks outlive the schedule that has installed them.
        if !is_searching(call) || *stops == STOPS_BEFORE_REST || budget(call).left() == 0 {
            hooks.mute(call, class);
            self.resting.insert(class);
            return None;
        }
        *stops += 1;
        budget(call).spend(1);

        Some(self.pause(call))
    }

    fn end_streak(&mut self, tid: Pid) {
        if let Some(streak) = self.streaks.get_mut(&tid) {
            *streak = 0;
        }
    }

    /// How the caller gives way at a bytecode of the user.
    fn pause(&mut self, call: &mut Call<'_>) -> Pause {
        let is_first_stop = !self.streaks.contains_key(&call.tid);
        let streak = self.streaks.entry(call.tid).or_default();
        *streak += 1;
        if *streak >= STOPS_OF_A_SPIN {
            *streak = 0;
            let until = call.kernel.scheduler.holds_end.max(call.kernel.now() + SPIN_BACKOFF);
            return Pause::Backoff { until };
        }
        if is_first_stop {
            self.hold_budget.add_thread();
            if let Some(span) = late_start(call) {
                return Pause::Hold(span);
            }
        }
        let key = call.thread().registers[frames::BYTECODE_REGISTER];
        self.hold(call, key).map_or(Pause::Point { key }, Pause::Hold)
    }

    /// How long the caller is held at this bytecode. All threads there resume together.
    fn hold(&mut self, call: &Call<'_>, key: u64) -> Option<Nanos> {
        let seed = call.kernel.seed;
        let odds = seed.pick(&HOLD_ODDS, "bytecodes per hold", &[])?;
        if seed.below(odds, "hold at bytecode", &[key]) > 0 {
            return None;
        }
        let now = call.kernel.now();
        self.hold_budget.refill(now);
        if self.hold_budget.left() == 0 && !self.holds.contains_key(&key) {
            return None;
        }
        let end = *self.holds.entry(key).or_insert_with(|| {
            self.hold_budget.spend(HOLD_COST);
            now + seed.pick(&HOLDS, "length of hold", &[key])
        });
        (now < end).then(|| end - now)
    }

    /// Empty unless the caller has stopped in a hook.
    pub(super) fn stack(&self, call: &mut Call<'_>) -> Vec<Frame> {
        match &self.hooks {
            Some(hooks) if self.current_class(call).is_some() => {
                frames::stack(call, &self.layout, &hooks.interpreter)
            }
            Some(_) | None => Vec::new(),
        }
    }
}

/// How long the caller is held before its first bytecode of the user.
fn late_start(call: &Call<'_>) -> Option<Nanos> {
    let seed = call.kernel.seed;
    let thread = [call.kernel.scheduler.baseline.key(call.tid)];
    let is_late = seed.below(LATE_STARTS_ONE_IN, "late starts", &[]) == 0
        && seed.below(2, "late start", &thread) == 0;
    is_late.then(|| seed.pick(&HOLDS, "length of late start", &thread))
}

/// The class that the JVM generates for a lambda only forwards to the user's method.
fn is_foreign(class: &str) -> bool {
    class.contains("$$Lambda")
        || FOREIGN_PACKAGES.split(' ').any(|prefix| class.starts_with(prefix))
}
