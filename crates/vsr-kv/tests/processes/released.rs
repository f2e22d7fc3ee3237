//! The files that version 0.2.0 has written, and the command lines that its manual shows.

mod commands;
mod data;

use std::path::{Path, PathBuf};

/// The path of a frozen file.
fn frozen(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/0.2.0/vsr-kv").join(name)
}
