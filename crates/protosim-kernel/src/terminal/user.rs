//! The terminal whose keyboard and screen belong to the user of the simulator.

use super::{Device, End, control};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors;
use crate::kernel::Kernel;

/// Makes a new terminal the standard streams of the caller, and the user's.
pub(crate) fn attach(call: &mut Call<'_>, cells: [u16; 2]) -> Outcome {
    let index = call.kernel.terminals.create().ok_or(Errno::ENOSPC)?;
    let terminal = End { index, is_master: true }.terminal(call.kernel);
    terminal.is_locked = false;
    terminal.is_users = true;
    terminal.size.cells = cells;
    let input = super::open(call, Device::Slave(index), O_RDWR)?;
    descriptors::dup(call, input, 0, false)?;
    descriptors::dup(call, input, 0, false)
}

fn master(kernel: &Kernel) -> Option<End> {
    let (index, _) = kernel.terminals.0.iter().find(|(_, terminal)| terminal.is_users)?;
    Some(End { index: *index, is_master: true })
}

pub(crate) fn type_keys(kernel: &mut Kernel, keys: &[u8]) {
    let (Some(end), now) = (master(kernel), kernel.now()) else { return };
    kernel.changes += 1;
    for key in keys {
        let terminal = end.terminal(kernel);
        terminal.edges = terminal.edges + 1;
        terminal.last_input = now;
        terminal.reader.set(None);
        if let Some(signal) = terminal.discipline.receive(*key) {
            control::signal_foreground(kernel, end, signal);
        }
    }
}

pub(crate) fn take_screen(kernel: &mut Kernel) -> Vec<u8> {
    let Some(terminal) = master(kernel).map(|end| end.terminal(kernel)) else { return Vec::new() };
    let bytes: Vec<_> = terminal.discipline.output.drain(..).collect();
    terminal.edges += u64::from(!bytes.is_empty());
    kernel.changes += u64::from(!bytes.is_empty());
    bytes
}

/// Whether the call that has last looked for input is still blocked.
pub(crate) fn awaits_keys(kernel: &Kernel) -> bool {
    let reader = master(kernel).and_then(|end| kernel.terminals.0[&end.index].reader.get());
    reader.is_some_and(|(tid, time)| kernel.tasks.blocked_since(tid).is_some_and(|it| it <= time))
}
