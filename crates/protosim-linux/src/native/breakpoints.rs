//! Breakpoints in the spin loops that are known.
//!
//! A timer finds a spin loop after a number of rounds that differs from run to run, and a loop that
//! counts its rounds would show that. A breakpoint stops it after the same number in each run.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use nix::libc;
use protosim_kernel::platform::Failure;

use super::arch::BREAKPOINT;
use super::mailbox::PAGE;
use super::stub::Stub;
use crate::SpinLoop;

/// The code of one process, and its breakpoints.
#[derive(Clone, Debug, Default)]
pub(super) struct Breakpoints {
    /// The executable mappings of the host's files, with path and offset.
    code: Vec<(Range<u64>, Rc<str>, u64)>,
    /// The addresses of breakpoints, with the bytes that they replace.
    armed: BTreeMap<u64, u8>,
    /// How many of the known loops have their breakpoints.
    loops: usize,
}

impl Breakpoints {
    /// Notes that a range has new contents, which may be code of a file.
    pub(super) fn replace(&mut self, range: &Range<u64>, file: Option<(&str, u64)>) {
        self.code.retain(|(code, ..)| code.end <= range.start || range.end <= code.start);
        self.armed.retain(|address, _| !range.contains(address));
        if let Some((path, offset)) = file {
            self.code.push((range.clone(), path.into(), offset));
            self.loops = 0;
        }
    }

    /// The place of an address, unless its code was generated at run time.
    pub(super) fn locate(&self, address: u64) -> Option<SpinLoop> {
        let (range, path, offset) = self.code.iter().find(|code| code.0.contains(&address))?;
        Some(SpinLoop { path: path.to_string(), offset: offset + address - range.start })
    }

    pub(super) fn is_at(&self, address: u64) -> bool {
        self.armed.contains_key(&address)
    }
}

/// Sets a breakpoint in each of `loops` that the process has mapped. The list only ever grows.
pub(super) fn arm(stub: &mut Stub, loops: &[SpinLoop]) -> Result<(), Failure> {
    for known in &loops[std::mem::replace(&mut stub.breakpoints.loops, loops.len())..] {
        let address = stub.breakpoints.code.iter().find_map(|(range, path, offset)| {
            let address = range.start.checked_add(known.offset.checked_sub(*offset)?)?;
            (**path == known.path && range.contains(&address)).then_some(address)
        });
        if let Some(address) = address.filter(|address| !stub.breakpoints.is_at(*address)) {
            let mut original = [0];
            stub.read(address, &mut original)?;
            stub.breakpoints.armed.insert(address, original[0]);
            set(stub, address, true)?;
        }
    }
    Ok(())
}

/// Puts a breakpoint in, or takes it out for one step.
pub(super) fn set(stub: &mut Stub, address: u64, is_set: bool) -> Result<(), Failure> {
    let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
    stub.push(libc::SYS_mprotect as u64, [address - address % PAGE, PAGE, protection])?;
    stub.write(address, &[if is_set { BREAKPOINT } else { stub.breakpoints.armed[&address] }])
}
