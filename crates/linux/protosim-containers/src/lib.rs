//! Reads what a container engine would run: [Compose files](compose) and [images](image).
//!
//! `compose` turns a project into a list of services, and `image` turns the name of an image into
//! an unpacked directory. `protosim-config` builds simulated machines from the two.
//!
//! This crate knows nothing about simulation, and makes no promise of stability.

pub mod cache;
pub mod compose;
pub mod image;

use protosim_diagnostic::Diagnostic;

type Result<T> = std::result::Result<T, Diagnostic>;

fn parse_json<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let text = protosim_files::decode(bytes).map_err(Diagnostic::new)?;
    serde_json::from_str(&text).map_err(|error| Diagnostic::new(error).within("invalid JSON"))
}
