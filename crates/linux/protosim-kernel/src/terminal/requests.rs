//! The `ioctl` requests of terminals, as `ioctl_tty(2)` lists them. libc builds `tcgetattr`,
//! `unlockpt` and their relatives on these.
//!
//! All terminals here are pseudoterminals, and an `End` is the master or the slave of one. Its
//! *discipline* holds the settings, and the buffers of both directions. `is_own` means that it is
//! the caller's controlling terminal. Raising `edges` lets edge-triggered epoll report it again.

use super::{Device, End, control};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::process::Signal;

/// The speed that `TCGETS2` reports. It means nothing to a pseudoterminal.
const BAUD: u32 = 38_400;

/// Answers a query by writing to the address `argument`. All other requests go to [`change`].
pub(crate) fn ioctl(call: &mut Call<'_>, end: End, request: u32, argument: u64) -> Outcome {
    let is_own = control::is_own(call, end);
    let terminal = end.terminal(call.kernel);
    if terminal.is_hung_up {
        return Err(Errno::EIO.into());
    }

    let termios = terminal.discipline.termios;
    let answer = match request {
        TIOCGPTN | TIOCGPTLCK | TIOCSPTLCK if !end.is_master => return Err(Errno::ENOTTY.into()),
        TIOCGPGRP | TIOCGSID if !end.is_master && !is_own => return Err(Errno::ENOTTY.into()),
        TIOCGPTPEER if !end.is_master => return Err(Errno::EIO.into()),
        TIOCGPTPEER => return super::open(call, Device::Slave(end.index), argument as u32),
        TCGETS => termios.to_bytes(),
        TCGETS2 => Termios2 { termios, speeds: [BAUD; 2] }.to_bytes(),
        TIOCGWINSZ => terminal.size.to_bytes(),
        TIOCGPTN => u32::from(end.index).to_bytes(),
        TIOCGPTLCK => u32::from(terminal.is_locked).to_bytes(),
        TIOCGPGRP => terminal.foreground.unwrap_or(0).to_bytes(),
        TIOCGSID => terminal.session.ok_or(Errno::ENOTTY)?.to_bytes(),
        FIONREAD if end.is_master => (terminal.discipline.output.len() as u32).to_bytes(),
        FIONREAD => (terminal.discipline.unread() as u32).to_bytes(),
        // Output reaches the other side at once, and the only line discipline is number zero.
        TIOCOUTQ | TIOCGETD => 0u32.to_bytes(),
        _ => return change(call, end, request, argument).map(|()| 0),
    };
    call.write(argument, &answer)?;
    Ok(0)
}

/// Serves the requests that modify a terminal.
fn change(call: &mut Call<'_>, end: End, request: u32, argument: u64) -> Outcome<()> {
    // Job control treats most changes of settings like writes.
    if !end.is_master && !matches!(request, TIOCSWINSZ | TIOCSCTTY | TIOCNOTTY) {
        control::require_foreground(call, end, Signal::TTOU)?;
    }

    let is_own = control::is_own(call, end);
    let terminal = end.terminal(call.kernel);
    terminal.edges += 1;
    match (request, argument as u32) {
        (TCSETS | TCSETSW | TCSETSF | TCSETS2 | TCSETSW2 | TCSETSF2, _) => {
            if matches!(request, TCSETSF | TCSETSF2) {
                terminal.discipline.discard_input();
            }
            let termios = call.read_struct(argument)?;
            end.terminal(call.kernel).discipline.configure(termios);
        }
        (TIOCSWINSZ, _) => {
            let size: Winsize = call.read_struct(argument)?;
            let old = std::mem::replace(&mut end.terminal(call.kernel).size, size);
            if old.to_bytes() != size.to_bytes() {
                control::signal_foreground(call.kernel, end, Signal::WINCH);
            }
        }
        (TIOCSPTLCK, _) => {
            end.terminal(call.kernel).is_locked = call.read_struct::<u32>(argument)? != 0;
        }
        (TIOCSCTTY, _) => control::acquire(call, end)?,
        (TIOCNOTTY, _) if !is_own => return Err(Errno::ENOTTY.into()),
        (TIOCNOTTY, _) if terminal.session == Some(call.pid) => {
            control::end_session(call.kernel, call.pid);
        }
        (TIOCSPGRP, _) => {
            let group = call.read_struct(argument)?;
            control::set_foreground(call, end, group)?;
        }
        (TCFLSH, TCIFLUSH | TCIOFLUSH) if end.is_master => terminal.discipline.output.clear(),
        (TCFLSH, TCIFLUSH | TCIOFLUSH) => terminal.discipline.discard_input(),
        // No output is ever under way, and a pseudoterminal has no line on which to send a break.
        (TCFLSH, TCOFLUSH) | (TCSBRK | TCSBRKP, _) => {}
        (TCXONC, action @ (TCOOFF | TCOON)) => terminal.discipline.is_stopped = action == TCOOFF,
        (TCXONC, action @ (TCIOFF | TCION)) => {
            let key = terminal.discipline.key(if action == TCIOFF { VSTOP } else { VSTART });
            terminal.discipline.output.push_back(key);
        }
        (TCFLSH | TCXONC, _) => return Err(Errno::EINVAL.into()),
        _ => {
            return Err(call.unsupported(format_args!("{request:#x} of a terminal"), Errno::ENOTTY));
        }
    }
    Ok(())
}
