//! The host on all systems other than Linux on x86-64 and ARM64, where programs cannot run.

use protosim_kernel::Platform;

use crate::{Doubt, Error, Options, Pattern, ProgramCoverage, SpinLoop, Survey};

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
    pub(crate) fn new(_: Options) -> Result<Self, Error> {
        Err(Error::Unsupported)
    }

    pub(crate) fn platform(&self) -> Result<Box<dyn Platform>, Error> {
        match *self {}
    }

    pub(crate) fn spin_loops(&self) -> Vec<SpinLoop> {
        match *self {}
    }

    pub(crate) fn add_spin_loop(&self, _: SpinLoop) {
        match *self {}
    }

    pub(crate) fn begin_survey(&self, _: &[Pattern]) {
        match *self {}
    }

    pub(crate) fn end_survey(&self) -> Survey {
        match *self {}
    }

    pub(crate) fn has_place(&self, _: &str) -> bool {
        match *self {}
    }

    pub(crate) fn doubts(&self) -> Vec<Doubt> {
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
