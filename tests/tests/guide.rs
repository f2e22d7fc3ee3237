//! The first test of `docs/guides/rust-protocol.md` compiles and finds the bug.
#![expect(clippy::wildcard_enum_match_arm, reason = "the guide shows the short form")]

include!(concat!(env!("OUT_DIR"), "/guide.rs"));
