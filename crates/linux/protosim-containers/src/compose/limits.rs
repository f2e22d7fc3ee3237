//! The limits of a Compose project. `docs/reference/limits.md` lists them for users.
//!
//! Aliases, variables, `include` and `extends` all repeat text, so a few lines could otherwise fill
//! the memory or the stack.

use std::fmt::Display;

use crate::Diagnostic;

/// The size of a Compose file or an environment file, and of one value after interpolation.
pub(super) const TEXT_BYTES_MAX: usize = 1 << 20;

/// The size of all values of one file after interpolation, and of the secrets and configs that one
/// service has in memory.
pub(super) const EXPANDED_BYTES_MAX: usize = 16 << 20;

/// The memory for the trees of all files with their copies, and again for all services.
pub(super) const MEMORY_BYTES_MAX: usize = 128 << 20;

/// The depth of YAML collections, of defaults in `${...}`, and of chains of `include`, `extends` or
/// dependencies.
pub(super) const DEPTH_MAX: usize = 64;

/// The number of YAML documents, of entries in a top-level section such as `services`, and of the
/// mounts or the environment files of one service.
pub(super) const COUNT_MAX: usize = 1000;

/// The number of ports of one service. That is enough to publish and to expose each port, for both
/// TCP and UDP.
pub(super) const PORTS_MAX: usize = 4 << 16;

/// The error for something that is too deep or too numerous.
pub(super) fn exceeded(subject: impl Display, limit: usize) -> Diagnostic {
    Diagnostic::new(format!("{subject} exceeds the limit of {limit}"))
}

/// The error for something that is too large.
pub(super) fn exceeded_bytes(subject: impl Display, limit: usize) -> Diagnostic {
    Diagnostic::new(format!("{subject} exceeds the limit of {} MiB", limit >> 20))
}
