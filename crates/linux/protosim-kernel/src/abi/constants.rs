//! The constants that `linux-raw-sys` lacks.

// The commands and flags of `io_submit(2)`.
pub(crate) const IOCB_CMD_PREAD: u16 = 0;
pub(crate) const IOCB_CMD_PWRITE: u16 = 1;
pub(crate) const IOCB_CMD_FSYNC: u16 = 2;
pub(crate) const IOCB_CMD_FDSYNC: u16 = 3;
pub(crate) const IOCB_CMD_POLL: u16 = 5;
pub(crate) const IOCB_CMD_PREADV: u16 = 7;
pub(crate) const IOCB_CMD_PWRITEV: u16 = 8;
pub(crate) const IOCB_FLAG_RESFD: u32 = 1;

/// All valid flags of `splice(2)`.
pub(crate) const SPLICE_F_ALL: u32 = 0xf;
/// All valid seals of `F_ADD_SEALS`.
pub(crate) const F_SEAL_ALL: u32 = 0x3f;
/// The longest name that `memfd_create(2)` accepts, without its terminator.
pub(crate) const MFD_NAME_MAX: usize = 249;
/// The execute bits of user, group and others.
pub(crate) const S_IXUGO: u32 = 0o111;

pub(crate) const CLOSE_RANGE_UNSHARE: u32 = 2;
pub(crate) const CLOSE_RANGE_CLOEXEC: u32 = 4;

/// The lowest bits of a negative clock ID have this value if it names a device, and not a task.
pub(crate) const CLOCKFD: u32 = 3;

/// The second byte of an `ioctl` request identifies its driver. This value means a terminal.
pub(crate) const TERMINAL_IOCTL_TYPE: u8 = b'T';
