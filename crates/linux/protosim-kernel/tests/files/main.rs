//! What a machine's files do when the power or the disk fails. No program runs: the tests make the
//! calls. The conformance tests of `protosim-linux` compare all other behavior with Linux.

#![cfg(test)]
#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "all numbers are small"
)]

mod aio;
mod faults;
mod guest;
mod power;
mod sparse;
