//! The closures of `Test::always` and `Test::eventually`, as oracles of the cluster.
//!
//! An *oracle* is what a simulation asks for a verdict. It calls `watch` whenever a value that a
//! server publishes has changed, and `converged` once, `within` after the faults have stopped. A
//! returned `Finding` fails the run. Runs share the oracle, so each brings its own `Memory`.

use std::fmt::Display;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};

use protosim_cluster::oracle::{Checked, Memory, Oracle, Property, Servers};
use protosim_engine::engine::Span;
use protosim_engine::run::{Finding, FindingKind};

/// An invariant that remembers a `T`.
pub(super) struct Always<T, F> {
    pub(super) name: &'static str,
    pub(super) check: F,
    pub(super) memory: PhantomData<fn(T)>,
}

/// A property that holds some time after the faults have stopped.
pub(super) struct Eventually<F> {
    pub(super) name: &'static str,
    pub(super) within: Span,
    pub(super) check: F,
}

impl<T, E, F> Oracle for Always<T, F>
where
    T: Default + 'static,
    E: Display,
    F: Fn(&mut T, Servers<'_>) -> Result<(), E> + Send + Sync,
{
    fn properties(&self) -> Vec<Property> {
        vec![Property::new(self.name, "An invariant of the test", Checked::Always)]
    }

    fn watch(&self, memory: &mut Memory, servers: Servers<'_>) -> Option<Finding> {
        let memory = memory.get_or_insert_with(|| Box::new(T::default())).downcast_mut();
        let message = violation(|| (self.check)(memory.expect("each has its own"), servers))?;
        Some(Finding {
            kind: FindingKind::Safety,
            property: self.name,
            test: None,
            place: String::new(),
            message: message.into(),
            at: servers.now(),
        })
    }
}

impl<E: Display, F: Fn(Servers<'_>) -> Result<(), E> + Send + Sync> Oracle for Eventually<F> {
    fn properties(&self) -> Vec<Property> {
        vec![Property::new(self.name, "It holds after the faults stop", Checked::AtEnd)]
    }

    fn converges_within(&self) -> Option<Span> {
        Some(self.within)
    }

    fn converged(&self, servers: Servers<'_>) -> Option<Finding> {
        let error = violation(|| (self.check)(servers))?;
        let message = format!("{} after the faults stopped: {error}", self.within);
        Some(Finding {
            kind: FindingKind::NoProgress,
            property: self.name,
            test: None,
            place: String::new(),
            message: message.into(),
            at: servers.now(),
        })
    }
}

/// Calls a function of the test. A panic would otherwise end the sweep without a seed.
pub(super) fn guarded<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(function)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        format!("panics: {}", text.or_else(|| panic.downcast_ref().copied()).unwrap_or_default())
    })
}

fn violation<E: Display>(check: impl FnOnce() -> Result<(), E>) -> Option<String> {
    match guarded(check) {
        Ok(result) => result.err().map(|error| error.to_string()),
        Err(panic) => Some(format!("the property {panic}")),
    }
}
