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
use super::budget::HOLD_COST;
use super::{Driver, Pause, budget, is_searching, with_driver};
use crate::abi::*;
use crate::call::Call;
use crate::clock::{MILLISECOND, Nanos};
use crate::platform::{Frame, MACHINE, Trap, Turn};
use crate::process::interleaving;

/// The packages of the JDK, of other languages' runtimes, of test frameworks and of loggers.
const FOREIGN_PACKAGES: &str = "java/ javax/ jdk/ sun/ com/sun/ kotlin/ scala/ groovy/ \
    org/codehaus/groovy/ clojure/lang/ junit/ org/junit/ org/opentest4j/ org/testng/ org/hamcrest/ \
    org/assertj/ org/mockito/ net/bytebuddy/ org/jacoco/ org/apache/maven/ org/gradle/ org/slf4j/ \
    ch/qos/logback/ org/apache/log4j/ org/apache/logging/";

/// After this many stops, a class *rests*: it is muted for a while, or until a thread starts. So a
/// hot loop runs at full speed, and leaves the budget to other code.
const STOPS_BEFORE_REST: u32 = 1_000;
const REST: Nanos = 500 * MILLISECOND;

/// Priorities only reorder threads that are ready together. So some runs also hold all threads at
/// one in so many bytecodes, while others wake up or start.
const HOLD_ODDS: [Option<u64>; 4] = [None, None, Some(16), Some(128)];
const HOLDS: [Nanos; 3] = [MILLISECOND, 4 * MILLISECOND, 12 * MILLISECOND];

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
        if let Some(census) = &mut call.kernel.scheduler.survey {
            census.has_java = true;
        }
        Some(Self {
            layout: Layout::read(call)?,
            hooks: None,
            stops: BTreeMap::new(),
            resting: BTreeSet::new(),
            rest_ends: 0,
            holds: BTreeMap::new(),
        })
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

        let key = call.thread().registers[frames::BYTECODE_REGISTER];
        Some(self.hold(call, key).map_or(Pause::Point { key }, Pause::Hold))
    }

    /// How long the caller is held at this bytecode. All threads there resume together.
    fn hold(&mut self, call: &mut Call<'_>, key: u64) -> Option<Nanos> {
        let seed = call.kernel.seed;
        let odds = seed.pick(&HOLD_ODDS, "bytecodes per hold", &[])?;
        if seed.below(odds, "hold at bytecode", &[key]) > 0 {
            return None;
        }
        let now = call.kernel.now();
        let end = *self.holds.entry(key).or_insert_with(|| {
            budget(call).spend(HOLD_COST);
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

/// The class that the JVM generates for a lambda only forwards to the user's method.
fn is_foreign(class: &str) -> bool {
    class.contains("$$Lambda")
        || FOREIGN_PACKAGES.split(' ').any(|prefix| class.starts_with(prefix))
}
