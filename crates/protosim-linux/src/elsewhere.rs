//! The host on all systems other than Linux on x86-64, where programs cannot run.

use std::env::consts::{ARCH, OS};

use protosim_kernel::Platform;

use crate::{Options, SpinLoop};

#[derive(Debug)]
pub(crate) enum Host {}

impl Host {
    pub(crate) fn new(_: Options) -> Result<Self, String> {
        Err(format!(
            "programs run only on Linux on x86-64, and this is {OS} on {ARCH}: \
             use a virtual machine or a CI job of that kind"
        ))
    }

    pub(crate) fn platform(&self) -> Result<Box<dyn Platform>, String> {
        match *self {}
    }

    pub(crate) fn spin_loops(&self) -> &mut Vec<SpinLoop> {
        match *self {}
    }

    pub(crate) fn processor(&self) -> Vec<String> {
        match *self {}
    }

    pub(crate) fn hash(&self, _: &str) -> u64 {
        match *self {}
    }

    pub(crate) fn programs(&self) -> Vec<(String, u64)> {
        match *self {}
    }
}
