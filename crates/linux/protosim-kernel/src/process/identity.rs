//! `getppid(2)` and `set_tid_address(2)`. The syscall table answers `getpid` and `gettid` itself.

use crate::call::{Call, Outcome};

pub(crate) fn getppid(call: &mut Call<'_>) -> Outcome {
    Ok(call.process().parent.into())
}

/// Registers the futex word that is cleared when the thread exits, which `pthread_join` waits for.
pub(crate) fn set_tid_address(call: &mut Call<'_>, address: u64) -> Outcome {
    call.thread().clear_tid = address;
    if call.process().linking.is_some() {
        return Ok(super::linking::PLACEHOLDER_TID.into());
    }
    Ok(call.tid.into())
}
