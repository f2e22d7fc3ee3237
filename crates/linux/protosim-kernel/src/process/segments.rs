//! System V shared memory: `shmget(2)`, `shmat(2)`, `shmdt(2)` and `shmctl(2)`.
//!
//! PostgreSQL uses a segment's attach count to detect processes left over from an earlier start.
//!
//! Each segment gets a *region*: a slice of the memory that all processes of the machine can map.
//! Attaching is an ordinary shared mapping of it, so the count is computed from the mappings. The
//! owner and the mode are reported, but not enforced.

use std::collections::BTreeMap;

use super::Pid;
use super::address_space::Area;
use super::memory;
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::config::Owner;
use crate::platform::Backing;
use crate::regions::REGION_SIZE;

const IPC_PRIVATE: u32 = 0;
const IPC_CREAT: u64 = 0o1000;
const IPC_EXCL: u64 = 0o2000;
const SHM_HUGETLB: u64 = 0o4000;
const SHM_RDONLY: u64 = 0o10_000;
const IPC_RMID: u32 = 0;
const IPC_STAT: u32 = 2;
/// Strips the version flag `IPC_64`, which libc may add to a command.
const COMMAND_MASK: u32 = 0xff;

#[derive(Clone, Copy, Debug)]
struct Segment {
    key: u32,
    size: u64,
    mode: u32,
    /// The offset of the segment's bytes in the machine's shared memory.
    region: u64,
    creator: Pid,
    owner: Owner,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Segments {
    by_id: BTreeMap<u32, Segment>,
    /// The number of segments ever created, which is also the latest ID.
    created: u32,
}

impl Segments {
    pub(super) fn has_region(&self, region: u64) -> bool {
        self.by_id.values().any(|segment| segment.region == region)
    }
}

fn find(call: &Call<'_>, id: u64) -> Result<Segment, Errno> {
    call.kernel.tasks.segments.by_id.get(&(id as u32)).copied().ok_or(Errno::EINVAL)
}

pub(crate) fn shmget(call: &mut Call<'_>, key: u32, size: u64, flags: u64) -> Outcome {
    // The key `IPC_PRIVATE` always creates a new segment.
    if key != IPC_PRIVATE {
        let mut segments = call.kernel.tasks.segments.by_id.iter();
        if let Some((&id, segment)) = segments.find(|(_, segment)| segment.key == key) {
            if flags & IPC_CREAT != 0 && flags & IPC_EXCL != 0 {
                return Err(Errno::EEXIST.into());
            }
            if size > segment.size {
                return Err(Errno::EINVAL.into());
            }
            return Ok(id.into());
        }
        if flags & IPC_CREAT == 0 {
            return Err(Errno::ENOENT.into());
        }
    }

    if size == 0 || size > REGION_SIZE {
        return Err(Errno::EINVAL.into());
    }

    // The machine has no huge pages reserved.
    if flags & SHM_HUGETLB != 0 {
        return Err(Errno::ENOMEM.into());
    }

    let mode = flags as u32 & 0o777;
    let region = call.kernel.regions.allocate()?;
    let owner = call.credentials().owner();
    let Segments { by_id, created } = &mut call.kernel.tasks.segments;
    *created += 1;
    by_id.insert(*created, Segment { key, size, mode, region, creator: call.pid, owner });
    Ok((*created).into())
}

pub(crate) fn shmat(call: &mut Call<'_>, id: u64, address: u64, flags: u64) -> Outcome {
    let segment = find(call, id)?;
    let space = call.kernel.tasks.memory(call.space);
    let length = segment.size.next_multiple_of(PAGE);
    let range = if address == 0 {
        space.find_free(length)?
    } else {
        address..address.saturating_add(length)
    };
    if !address.is_multiple_of(PAGE) || !space.is_free(&range) {
        return Err(Errno::EINVAL.into());
    }

    let protection = if flags & SHM_RDONLY == 0 { PROT_READ | PROT_WRITE } else { PROT_READ };
    let start = range.start;
    let backing = Backing::Shared(segment.region);
    memory::map(call, Area { range, protection, is_shared: true, backing, file: None });
    Ok(start)
}

pub(crate) fn shmdt(call: &mut Call<'_>, address: u64) -> Outcome {
    let area = call.kernel.tasks.memory(call.space).area_at(address).ok_or(Errno::EINVAL)?;
    if area.range.start != address || !area.is_shared || area.file.is_some() {
        return Err(Errno::EINVAL.into());
    }
    let range = area.range.clone();
    memory::unmap(call, range);
    Ok(0)
}

pub(crate) fn shmctl(call: &mut Call<'_>, id: u64, command: u32, result: u64) -> Outcome {
    let segment = find(call, id)?;
    match command & COMMAND_MASK {
        IPC_RMID => {
            // The memory itself stays until the last process has detached.
            call.kernel.tasks.segments.by_id.remove(&(id as u32));
            memory::free_region(call.kernel, call.platform, segment.region);
        }
        IPC_STAT => {
            let Segment { key, mode, size, creator, owner, .. } = segment;
            let attached = memory::users_of_region(call.kernel, segment.region) as u64;
            let owners = [owner.user, owner.group, owner.user, owner.group];
            let status = ShmidDs { key, owners, mode, size, creator, attached, ..ShmidDs::ZERO };
            call.write(result, &status.to_bytes())?;
        }
        _ => return Err(call.unsupported(command, Errno::EINVAL)),
    }
    Ok(0)
}
