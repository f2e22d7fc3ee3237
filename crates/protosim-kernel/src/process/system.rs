//! What a program can learn about its machine.

use super::Pid;
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::SECOND;

impl Call<'_> {
    /// Bytes as `getrandom` gives them. They don't depend on what other processes have drawn.
    pub(crate) fn entropy(&mut self, count: usize) -> Vec<u8> {
        let process = self.process();
        process.draws += 1;
        let (job, draws) = (process.job.0.into(), process.draws);
        self.kernel.seed.bytes(count, "entropy", &[job, self.pid.into(), draws])
    }
}

pub(crate) fn getrandom(call: &mut Call<'_>, result: u64, count: u64) -> Outcome {
    let bytes = call.entropy(count.min(1 << 25) as usize);
    call.write(result, &bytes)?;
    Ok(bytes.len() as u64)
}

pub(crate) fn uname(call: &mut Call<'_>, result: u64) -> Outcome {
    let name = call.kernel.config.name.clone();
    let fields = ["Linux", &name, "6.1.0-protosim", "#1 SMP", "x86_64", "(none)"];
    let pad = |field: &str| Record::default().bytes(field.as_bytes()).padded(64).padded(65).0;
    call.write(result, &fields.map(pad).concat())?;
    Ok(0)
}

pub(crate) fn sysinfo(call: &mut Call<'_>, result: u64) -> Outcome {
    let (memory, threads) = (call.kernel.config.memory, call.kernel.tasks.threads.len());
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

pub(crate) fn sched_getaffinity(call: &mut Call<'_>, tid: Pid, size: u32, result: u64) -> Outcome {
    if tid != 0 && !call.kernel.tasks.threads.contains_key(&tid) {
        return Err(Errno::ESRCH.into());
    }
    if size == 0 || !size.is_multiple_of(8) {
        return Err(Errno::EINVAL.into());
    }
    call.write(result, &(u64::MAX >> (64 - call.kernel.config.processors)).to_le_bytes())?;
    Ok(8)
}

/// Whether a scheduling policy is one for real time.
const fn is_real_time(policy: u32) -> Result<bool, Errno> {
    match policy {
        SCHED_FIFO | SCHED_RR => Ok(true),
        SCHED_NORMAL | SCHED_BATCH | SCHED_IDLE => Ok(false),
        _ => Err(Errno::EINVAL),
    }
}

pub(crate) fn sched_setscheduler(policy: u32) -> Outcome {
    if is_real_time(policy & !SCHED_RESET_ON_FORK)? { Err(Errno::EPERM.into()) } else { Ok(0) }
}

pub(crate) fn priority_bound(policy: u32, for_real_time: u64) -> Outcome {
    Ok(if is_real_time(policy)? { for_real_time } else { 0 })
}

/// Writes a zero to each address that is not null: the CPU and its node, or a priority.
pub(crate) fn write_zeros(call: &mut Call<'_>, results: &[u64]) -> Outcome {
    results.iter().try_for_each(|result| call.write_optional(*result, &[0; 4]))?;
    Ok(0)
}
