//! Sends memory that the simulator is likely to ask for, which saves a round trip.
//!
//! This only affects speed. The simulator requests whatever is missing.
//!
//! This code runs in the process of a guest whenever that stops. A table from the simulator says
//! which arguments of each syscall point to memory. The copies go to the *mailbox*, which both
//! sides map, each with an entry of its offset there, its address and its length.

use crate::linux::SIGSYS;
use crate::mailbox::{DATA_HALF, PAGE, PREFETCH_TABLE, PrefetchTable, prefetch_rule as rule};
use crate::{arch, mailbox, read_guest};

/// Linux maps nothing below this address, and a failed copy costs a signal.
const LOWEST_ADDRESS: u64 = 1 << 16;

const IOVEC_SIZE: u64 = 16;
const MSGHDR_SIZE: u64 = 56;

/// Copies guest memory into the mailbox. `None` if it is unreadable or does not fit.
fn add(address: u64, length: u64) -> Option<()> {
    let mailbox = mailbox();
    let count = mailbox.prefetch_count.get() as usize;
    let last = count.checked_sub(1).and_then(|last| mailbox.prefetched.get(last));
    let at = last.map_or(0, |[at, _, length]| at.get() + length.get());
    let slot = mailbox.prefetched.get(count)?;
    if address < LOWEST_ADDRESS || length > DATA_HALF as u64 - at {
        return None;
    }

    // SAFETY: the target is within the mailbox's data, to which no reference points.
    if !unsafe { arch::copy(mailbox.data(at, length)? as u64, address, length) } {
        return None;
    }

    mailbox::store(slot, &[at, address, length]);
    mailbox.prefetch_count.set(count as u64 + 1);
    Some(())
}

fn words<const N: usize>(address: u64) -> [u64; N] {
    core::array::from_fn(|index| u64::from_ne_bytes(read_guest(address + 8 * index as u64)))
}

/// An array of `iovec`, and the bytes that it points to.
fn add_buffers(address: u64, count: u64) -> Option<()> {
    add(address, count.checked_mul(IOVEC_SIZE)?)?;
    for index in 0..count {
        let [buffer, size] = words(address + IOVEC_SIZE * index);
        add(buffer, size)?;
    }
    Some(())
}

/// Copies the bytes of one instruction into the mailbox.
pub(crate) fn instruction(address: u64) {
    mailbox::store(&mailbox().instruction, &words::<2>(address));
}

/// Prefetches for a guest that has just stopped: the buffers of its syscall, or else its
/// instruction.
pub(crate) fn collect(signal: i32, registers: &[u64]) {
    mailbox().prefetch_count.set(0);
    if signal != SIGSYS {
        return instruction(registers[arch::PC]);
    }

    // SAFETY: the simulator maps the table before a guest runs, and until then no number is in its
    // bounds. Any bits are valid in it, and the guest is stopped.
    let row = |number: usize| unsafe { (*(PREFETCH_TABLE as *const PrefetchTable))[number] };
    let number = registers[arch::NUMBER] as usize;
    if number >= size_of::<PrefetchTable>() / size_of::<[[u16; 2]; 6]>() {
        return;
    }

    let args = arch::ARGUMENTS.map(|index| registers[index]);
    for (index, [rule, size]) in row(number).into_iter().enumerate() {
        let address = args[index];
        // The length of an array is in the following argument.
        let count = args.get(index + 1).map_or(0, |next| u64::from(*next as u32));
        match rule {
            // Its length is unknown, and the next page may not be mapped.
            rule::PATH => add(address, (PAGE - address % PAGE).min(size.into())),
            rule::STRUCT => add(address, size.into()),
            rule::ARRAY => add(address, count * u64::from(size)),
            rule::GATHER => add_buffers(address, count),
            rule::SENT_MESSAGE | rule::RECEIVED_MESSAGE => {
                add(address, MSGHDR_SIZE).and_then(|()| {
                    let [_name, _name_size, iov, count] = words(address);
                    if rule == rule::SENT_MESSAGE {
                        add_buffers(iov, count)
                    } else {
                        add(iov, count.checked_mul(IOVEC_SIZE)?)
                    }
                })
            }
            rule::STACK => add(registers[arch::SP], size.into()),
            _ => None,
        };
    }
}
