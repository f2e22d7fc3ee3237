//! Reads what a container engine would run: [Compose files](compose) and [images](image).
//!
//! This crate knows nothing about simulation, and makes no promise of stability.

pub mod compose;
pub mod image;

use protosim_diagnostic::Diagnostic;

type Result<T> = std::result::Result<T, Diagnostic>;

fn parse_json<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    serde_json::from_slice(bytes).map_err(|error| Diagnostic::new(error).within("invalid JSON"))
}

/// `protosim` in the user's cache directory.
#[must_use]
pub fn cache_directory() -> std::path::PathBuf {
    let given = std::env::var_os("XDG_CACHE_HOME").filter(|path| !path.is_empty());
    let usual = || std::env::home_dir().unwrap_or_default().join(".cache");
    given.map_or_else(usual, Into::into).join("protosim")
}
