//! The constants and structures of processes and terminals that `linux-raw-sys` lacks.
//!
//! `layout!` gives each structure the byte layout of its C counterpart: the two arguments of
//! `capget(2)`, and `termios`, `termios2` and `winsize` of `ioctl_tty(2)`. A device number is its
//! major number times 256, plus its minor one.

use super::layout;

// See `ioprio_set(2)`. An I/O priority has its class in the high bits, and its level in the low
// ones.
pub(crate) const IOPRIO_WHO_PROCESS: u32 = 1;
pub(crate) const IOPRIO_CLASS_SHIFT: u32 = 13;
pub(crate) const IOPRIO_CLASS_NONE: u32 = 0;
pub(crate) const IOPRIO_CLASS_RT: u32 = 1;
pub(crate) const IOPRIO_CLASS_BE: u32 = 2;
pub(crate) const IOPRIO_CLASS_IDLE: u32 = 3;
pub(crate) const IOPRIO_NR_LEVELS: u32 = 8;

/// Passed as a user or group ID, this keeps the current one. C code writes it as -1.
pub(crate) const UNCHANGED_ID: u32 = u32::MAX;

/// The device numbers of `/dev/tty`, `/dev/ptmx` and `/dev/pts/0`.
pub(crate) const TTY_DEVICE: u32 = 0x500;
pub(crate) const PTMX_DEVICE: u32 = 0x502;
pub(crate) const PTS_DEVICE: u32 = 0x8800;

layout! {
    CapHeader { version: u32, pid: i32 }
    CapData { effective: u32, permitted: u32, inheritable: u32 }
    Termios { input: u32, output: u32, control: u32, local: u32, line: u8, keys: [u8; 19] }
    Termios2 { termios: Termios, speeds: [u32; 2] }
    Winsize { cells: [u16; 2], pixels: [u16; 2] }
}
