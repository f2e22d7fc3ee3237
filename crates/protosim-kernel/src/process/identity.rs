//! The numbers of a process or a thread.

use crate::call::{Call, Outcome};

pub(crate) fn getppid(call: &mut Call<'_>) -> Outcome {
    Ok(call.process().parent.into())
}

pub(crate) fn set_tid_address(call: &mut Call<'_>, address: u64) -> Outcome {
    call.thread().clear_tid = address;
    Ok(call.tid.into())
}
