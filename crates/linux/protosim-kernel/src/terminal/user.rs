//! The terminal whose keyboard and screen belong to the user of the simulator.
//!
//! An interactive shell in a simulated machine runs on it. No process has its master open: the
//! simulator types and reads through the functions here.

use super::{End, control};
use crate::call::{Call, Outcome};
use crate::kernel::Kernel;
use crate::wait_queues::Channel;

/// Gives a new job the user's terminal, with `cells` rows and columns.
pub(crate) fn attach(call: &mut Call<'_>, cells: [u16; 2]) -> Outcome {
    super::attach(call, |terminal| {
        terminal.is_users = true;
        terminal.size.cells = cells;
    })
}

fn master(kernel: &Kernel) -> Option<End> {
    let (index, _) = kernel.terminals.by_index.iter().find(|(_, terminal)| terminal.is_users)?;
    Some(End { index: *index, is_master: true })
}

/// Feeds keystrokes to the terminal, with echo and line editing. Keys such as Ctrl-C signal the
/// foreground group.
pub(crate) fn type_keys(kernel: &mut Kernel, keys: &[u8]) {
    let Some(end) = master(kernel) else { return };
    let now = kernel.now();
    kernel.wait_queues.notify(Channel::Anything);
    for key in keys {
        let terminal = end.terminal(kernel);
        terminal.edges += 1;
        terminal.last_input = now;
        terminal.reader.set(None);
        if let Some(signal) = terminal.discipline.receive(*key) {
            control::signal_foreground(kernel, end, signal);
        }
    }
}

/// Takes the output since the last call.
pub(crate) fn take_screen(kernel: &mut Kernel) -> Vec<u8> {
    let Some(terminal) = master(kernel).map(|end| end.terminal(kernel)) else { return Vec::new() };
    let bytes: Vec<_> = terminal.discipline.output.drain(..).collect();
    if !bytes.is_empty() {
        // A blocked writer has room again.
        terminal.edges += 1;
        kernel.wait_queues.notify(Channel::Anything);
    }
    bytes
}

/// Whether the call that has last looked for input is still blocked.
pub(crate) fn awaits_keys(kernel: &Kernel) -> bool {
    let Some(end) = master(kernel) else { return false };
    let Some(reader) = kernel.terminals.by_index[&end.index].reader.get() else { return false };
    kernel.tasks.blocked_since(reader.tid).is_some_and(|since| since <= reader.looked_at)
}
