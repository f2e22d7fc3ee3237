//! The host on all systems other than Linux on x86-64, where programs cannot run.

use protosim_kernel::Platform;

use crate::{Doubt, Error, Options, SpinLoop};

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
