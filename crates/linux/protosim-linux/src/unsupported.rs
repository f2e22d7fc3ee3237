//! The host on all systems other than Linux on x86-64 and ARM64, where programs cannot run.
//!
//! This mirrors the interface of `native.rs`, so that dependent crates compile everywhere.
//! [`Host::new`] always fails, and so no other method of it can be called.

use std::rc::Rc;
use std::sync::Arc;

use protosim_kernel::Platform;

use crate::{
    Cancel, DeterminismWarning, Error, HostView, Pattern, ProgramCoverage, SpinLoop, Survey, Usage,
};

pub(crate) mod counter {
    pub(crate) const fn catch_reads() {}

    pub(crate) fn without<T>(work: impl FnOnce() -> T) -> T {
        work()
    }

    pub(crate) const fn coarse_time() -> std::time::Duration {
        std::time::Duration::ZERO
    }
}

pub(crate) mod migration {
    pub use std::alloc::System as Allocator;

    pub(crate) use super::counter::without as migrating;

    pub(crate) const fn enable() {}
}

#[derive(Debug, Default)]
pub(crate) struct Visits;

impl Visits {
    pub(crate) fn report(&self, _: &[Pattern]) -> Vec<ProgramCoverage> {
        Vec::new()
    }
}

#[derive(Debug)]
pub(crate) enum Host {}

impl Host {
    pub(crate) fn new(_: Arc<HostView>) -> Result<Self, Error> {
        Err(Error::Unsupported)
    }

    pub(crate) fn platform(&self, _: Option<Rc<dyn Cancel>>) -> Result<Box<dyn Platform>, Error> {
        match *self {}
    }

    pub(crate) fn usage(&self) -> Usage {
        match *self {}
    }

    pub(crate) fn memoize(&self, _: bool) {
        match *self {}
    }

    pub(crate) fn forget(&self) {
        match *self {}
    }

    pub(crate) fn cached<T>(&self, _: &str, _: impl FnMut() -> T) -> T {
        match *self {}
    }

    pub(crate) fn is_stale(&self) -> bool {
        match *self {}
    }

    pub(crate) fn changed_since_cached(&self) -> Vec<String> {
        match *self {}
    }

    pub(crate) fn spin_loops(&self) -> Vec<SpinLoop> {
        match *self {}
    }

    pub(crate) fn spin_loop_count(&self) -> usize {
        match *self {}
    }

    pub(crate) fn add_spin_loop(&self, _: SpinLoop) {
        match *self {}
    }

    pub(crate) fn begin_survey(&self, _: &[Pattern]) {
        match *self {}
    }

    pub(crate) fn survey_is_interpreted(&self) -> bool {
        match *self {}
    }

    pub(crate) fn end_survey(&self) -> Survey {
        match *self {}
    }

    pub(crate) fn has_location(&self, _: &str) -> bool {
        match *self {}
    }

    pub(crate) fn warnings(&self) -> Vec<DeterminismWarning> {
        match *self {}
    }

    pub(crate) fn processor(&self) -> Vec<&'static str> {
        match *self {}
    }

    pub(crate) fn hash(&self, _: &str) -> u64 {
        match *self {}
    }

    pub(crate) fn programs(&self) -> Vec<(String, u64)> {
        match *self {}
    }
}
