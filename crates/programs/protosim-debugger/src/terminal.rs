//! The user's real terminal, which is standard input.

pub(crate) use self::platform::{RawMode, size};

#[cfg(unix)]
mod platform {
    use std::io;

    use rustix::termios::{self, OptionalActions, Termios};

    /// Keeps the real terminal in raw mode, so that the simulated one handles echo and Ctrl-C.
    pub(crate) struct RawMode {
        saved_settings: Termios,
    }

    impl RawMode {
        pub(crate) fn enter() -> io::Result<Self> {
            let saved_settings = termios::tcgetattr(io::stdin())?;
            let mut raw = saved_settings.clone();
            raw.make_raw();
            termios::tcsetattr(io::stdin(), OptionalActions::Drain, &raw)?;
            Ok(Self { saved_settings })
        }
    }

    impl Drop for RawMode {
        fn drop(&mut self) {
            // This fails only if the terminal is gone.
            termios::tcsetattr(io::stdin(), OptionalActions::Drain, &self.saved_settings).ok();
        }
    }

    /// Rows and columns.
    pub(crate) fn size() -> Option<[u16; 2]> {
        let size = termios::tcgetwinsize(io::stdin()).ok()?;
        Some([size.ws_row, size.ws_col])
    }
}

#[cfg(not(unix))]
mod platform {
    use std::io;

    pub(crate) struct RawMode;

    impl RawMode {
        pub(crate) fn enter() -> io::Result<Self> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }

    pub(crate) const fn size() -> Option<[u16; 2]> {
        None
    }
}
