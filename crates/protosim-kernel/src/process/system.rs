//! What a program can learn about its machine.

use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::SECOND;

/// The release and the version of the kernel.
pub(crate) const RELEASE: &str = "6.1.0-protosim";
pub(crate) const VERSION: &str = "#1 SMP";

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
    if !matches!(flags & !GRND_NONBLOCK, 0 | GRND_RANDOM | GRND_INSECURE) {
        return Err(Errno::EINVAL.into());
    }
    let bytes = call.entropy(count.min(1 << 25) as usize);
    call.write(result, &bytes)?;
    Ok(bytes.len() as u64)
}

pub(crate) fn uname(call: &mut Call<'_>, result: u64) -> Outcome {
    let name = call.kernel.config.name.clone();
    let fields = ["Linux", &name, RELEASE, VERSION, MACHINE, "(none)"];
    let pad = |field: &str| Record::default().bytes(field.as_bytes()).padded(64).padded(65).0;
    call.write(result, &fields.map(pad).concat())?;
    Ok(0)
}

pub(crate) fn sysinfo(call: &mut Call<'_>, result: u64) -> Outcome {
    let memory = call.kernel.config.memory;
    let threads = call.kernel.tasks.threads.len();
    let uptime = call.kernel.now() / SECOND;
    let info = Sysinfo {
        uptime,
        total: memory,
        free: memory / 4 * 3,
        threads: threads as u64,
        unit: 1,
        ..Sysinfo::ZERO
    };
    call.write(result, &info.to_bytes())?;
    Ok(0)
}
