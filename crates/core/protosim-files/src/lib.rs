//! Reads and writes the files of users, in the same way for all commands.
//!
//! - [`read_text`] and [`decode`] turn every text file into a string.
//! - [`append_text`] adds lines to such a file, in its own encoding.
//! - [`write()`] replaces the content of a file and nothing else about it.
//! - [`write_private`] makes the file readable only for its owner.
//! - [`write_unsynced`] does not wait for the disk.
//! - [`write_output`] also refuses to replace a file of another kind.

mod text;
mod write;

pub use text::{NotText, TEXT_BYTES_MAX, append_text, decode, read_text, read_text_from};
pub use write::{
    check_output, open_descriptor, write, write_output, write_private, write_unsynced,
};
