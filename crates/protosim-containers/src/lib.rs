//! Reads what a container engine would run: [Compose files](compose) and [images](image).
//!
//! This crate knows nothing about simulation, and makes no promise of stability.

pub mod compose;
mod error;
pub mod image;

pub use error::Error;

/// `protosim` in the user's cache directory.
#[must_use]
pub fn cache_directory() -> std::path::PathBuf {
    let given = std::env::var_os("XDG_CACHE_HOME").filter(|path| !path.is_empty());
    let usual = || std::env::home_dir().unwrap_or_default().join(".cache");
    given.map_or_else(usual, Into::into).join("protosim")
}
