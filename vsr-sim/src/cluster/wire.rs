//! The network of a run carries messages, not bytes. So a sample of them takes the way of a real
//! one here: encoded, and with damage.

use protosim_engine::engine::random::Dice;
use vsr_core::checksum::Checksum;
use vsr_core::number::REPLICA_COUNT_MAX;
use vsr_core::wire::{self, Frame, PREFIX_SIZE};

/// The end of the checksum of a frame, and the offset of its size.
const CHECKSUM_END: usize = 16;
const SIZE_AT: usize = 24;

/// Values at the limits of flags, codes and numbers of replicas.
const EXTREMES: [u8; 8] = [0, 1, 2, 6, 7, 8, 128, 255];

/// Checks the encoding of `frame`. `bytes` is reused memory.
pub(super) fn check(frame: &Frame, bytes: &mut Vec<u8>) -> Result<(), String> {
    // A stream has other frames before this one.
    bytes.clear();
    bytes.push(0);
    wire::encode(frame, bytes);
    bytes.remove(0);
    arrives_as(frame, bytes)?;
    let sizes = (wire::size(frame), wire::frame_size(&bytes[..PREFIX_SIZE]));
    if sizes.0 as usize != bytes.len() || sizes.1 != Ok(Some(sizes.0)) {
        return Err(format!("it has {} bytes, but its sizes are {sizes:?}", bytes.len()));
    }
    check_damaged(bytes)
}

fn arrives_as(expected: &Frame, bytes: &[u8]) -> Result<(), String> {
    match wire::decode(bytes) {
        Ok(frame) if frame == *expected => Ok(()),
        Ok(frame) => Err(format!("decoded: {frame:?}")),
        Err(error) => Err(format!("decoding fails: {error}")),
    }
}

/// Changes a byte or the length of a frame, which must then be refused. A faulty sender gives such
/// bytes a right checksum. If they are accepted then, they must be the encoding of their meaning.
fn check_damaged(bytes: &mut Vec<u8>) -> Result<(), String> {
    let dice = Dice::of(u64::from_le_bytes(*bytes.first_chunk().expect("a checksum")), 0);
    let below = |lane, bound: usize| {
        usize::try_from(dice.up_to(lane, bound as u64 - 1)).expect("below the bound")
    };
    // Most fields are at either end.
    let near = below(1, bytes.len().min(2 * PREFIX_SIZE) - CHECKSUM_END);
    let place = match below(2, 3) {
        0 => CHECKSUM_END + near,
        1 => bytes.len() - 1 - below(3, 16),
        _ => CHECKSUM_END + below(3, bytes.len() - CHECKSUM_END),
    };
    match below(4, 8) {
        0 => bytes.truncate(place),
        1 => bytes.push(0),
        _ => {
            let value = EXTREMES[below(5, EXTREMES.len())];
            bytes[place] = if bytes[place] == value { !value } else { value };
        }
    }
    if let Ok(frame) = wire::decode(bytes) {
        return Err(format!("damage at byte {place} is not noticed: {frame:?}"));
    }
    let size = u32::try_from(bytes.len()).expect("a frame is smaller than 4 GiB");
    if let Some(field) = bytes.get_mut(SIZE_AT..SIZE_AT + 4) {
        field.copy_from_slice(&size.to_le_bytes());
    }
    let checksum = Checksum::of(&bytes[CHECKSUM_END..]);
    bytes[..CHECKSUM_END].copy_from_slice(&checksum.get().to_le_bytes());
    let Ok(frame) = wire::decode(bytes) else { return Ok(()) };
    if matches!(&frame, Frame::Message(message) if message.from.get() >= REPLICA_COUNT_MAX) {
        return Err(format!("a sender that no cluster has is accepted: {frame:?}"));
    }
    let mut again = Vec::new();
    wire::encode(&frame, &mut again);
    if again == *bytes { Ok(()) } else { Err(format!("a wrong byte {place} gives: {frame:?}")) }
}
