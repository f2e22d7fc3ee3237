//! Runs what each release has documented, and opens what it has written. See the README.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::unwrap_used, reason = "a helper that fails should fail its test")]

mod command_lines;
mod programs;
mod schemas;
mod stored;
mod support;
