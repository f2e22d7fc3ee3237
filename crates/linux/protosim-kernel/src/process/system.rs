//! `uname(2)`, `sysinfo(2)` and `getrandom(2)`. The answers come from the machine's configuration
//! and its seed, and never from the host.

use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::SECOND;

/// The release and the version of the kernel.
pub(crate) const RELEASE: &str = "6.1.0-protosim";
pub(crate) const VERSION: &str = "#1 SMP";

/// The most bytes that one call of `getrandom` returns.
const GETRANDOM_MAX: u64 = 1 << 25;
/// The longest string in a `struct utsname`, without its terminator.
const UTSNAME_LENGTH: usize = 64;

impl Call<'_> {
    /// Bytes as `getrandom` gives them. They don't depend on what other processes have drawn.
    pub(crate) fn entropy(&mut self, count: usize) -> Vec<u8> {
        let process = self.process();
        process.draws += 1;
        let job = process.job.0.into();
        let draws = process.draws;
        self.kernel.seed.bytes(count, "entropy", &[job, self.pid.into(), draws])
    }
}

pub(crate) fn getrandom(call: &mut Call<'_>, result: u64, count: u64, flags: u32) -> Outcome {
    // `GRND_RANDOM` and `GRND_INSECURE` exclude each other.
    if !matches!(flags & !GRND_NONBLOCK, 0 | GRND_RANDOM | GRND_INSECURE) {
        return Err(Errno::EINVAL.into());
    }
    // glibc's allocator makes this request in every process.
    if (count, flags) != (8, GRND_NONBLOCK) {
        call.kernel.scheduler.totals.entropy_reads += 1;
    }
    let bytes = call.entropy(count.min(GETRANDOM_MAX) as usize);
    call.write(result, &bytes)?;
    Ok(bytes.len() as u64)
}

pub(crate) fn uname(call: &mut Call<'_>, result: u64) -> Outcome {
    let name = call.kernel.config.name.clone();
    let fields = ["Linux", &name, RELEASE, VERSION, MACHINE, "(none)"];
    let pad =
        |field: &str| Record::new(field.into()).padded(UTSNAME_LENGTH).bytes(&[0]).into_bytes();
    call.write(result, &fields.map(pad).concat())?;
    Ok(0)
}

pub(crate) fn sysinfo(call: &mut Call<'_>, result: u64) -> Outcome {
    let memory = call.kernel.config.memory;
    let uptime = call.kernel.clocks.monotonic / SECOND;
    let info = Sysinfo {
        uptime,
        total: memory,
        // A fixed share, because the real usage would depend on the host.
        free: memory / 4 * 3,
        threads: call.kernel.tasks.threads.len() as u64,
        unit: 1,
        ..Sysinfo::ZERO
    };
    call.write(result, &info.to_bytes())?;
    Ok(0)
}
