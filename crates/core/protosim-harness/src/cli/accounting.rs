//! Completes the costs that a system measures with those of the command around it.

use protosim_engine::run::{Cost, Costs, Purpose};
use protosim_engine::system::System;

use super::cpu_time::{cpu_ns, unreaped_cpu_ns};
use crate::search::thread_meter::charge;

/// All that this command has spent so far. It is empty if the system measures nothing.
pub(super) fn spent(system: &System) -> Costs {
    let mut costs = system.costs();
    if !costs.is_empty() {
        costs.cpu_ns += cpu_ns().unwrap_or_default() + unreaped_cpu_ns();
    }
    costs
}

/// Charges all that another process has [`spent`] to repeat some runs. Linux has added `reaped_ns`
/// of it to this process, but misses the programs that were still alive at its end.
pub(super) fn charge_other_process(system: &System, other: &Costs, reaped_ns: u64) {
    let cpu_ns = other.cpu_ns.max(reaped_ns);
    let mut costs = Costs { cpu_ns: cpu_ns - reaped_ns, ..Costs::default() };
    costs.charge(Purpose::Repeat, Cost { cpu_ns, ..other.total() });
    system.add_costs(&costs);
}

/// Charges the time before a sweep, in which its test was built and loaded, to the boot.
pub(super) fn charge_loading(system: &System) {
    let so_far = cpu_ns().unwrap_or_default() + unreaped_cpu_ns();
    // Checking a focus has taken a boot and a survey, which are charged already.
    charge(system, Purpose::Boot, so_far.saturating_sub(system.costs().total().cpu_ns));
}
