#![no_main]
//! A checkpoint that was read or fetched: decoding must not panic, must verify the checksum, and
//! must be reversible.

use libfuzzer_sys::fuzz_target;
use vsr_core::checkpoint::{Checkpoint, Incomplete};
use vsr_core::checksum::Checksum;
use vsr_core::client_table::ClientTable;
use vsr_core::state_machine::StateMachine;

struct Bytes(Vec<u8>);

impl StateMachine for Bytes {
    fn apply(&mut self, _: &[u8], _: &mut Vec<u8>) {}

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.0);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = snapshot.to_vec();
    }
}

/// The offset and the size of the header in a checkpoint.
const HEADER_AT: usize = 16;
const HEADER_SIZE: usize = 256;

fuzz_target!(|input: &[u8]| {
    let mut bytes = input.to_vec();
    assert!(Incomplete::read(Checksum::ZERO, &bytes).is_none());
    // The header has its own checksum. The sessions after it are decoded only if that is valid.
    if let Some(header) = bytes.get_mut(HEADER_AT..HEADER_AT + HEADER_SIZE) {
        let checksum = Checksum::of(&header[16..]);
        header[..16].copy_from_slice(&checksum.get().to_le_bytes());
    }
    for bytes in [input, &bytes] {
        let incomplete = Incomplete::read(Checksum::of(bytes), bytes);
        // A checkpoint that lists pages stays incomplete without them.
        let Some(checkpoint) = incomplete.and_then(Incomplete::finish) else { continue };
        let mut clients = ClientTable::default();
        let mut service = Bytes(Vec::new());
        checkpoint.restore(&mut clients, &mut service);
        assert_eq!(Checkpoint::take(checkpoint.header(), &[], &clients, &mut service), checkpoint);
    }
});
