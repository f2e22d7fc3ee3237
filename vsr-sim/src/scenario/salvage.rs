//! After some runs, an operator takes the state from one disk, as after the loss of a majority.

use std::panic::{AssertUnwindSafe, catch_unwind};

use protosim_engine::engine::random::Keyed;
use protosim_engine::run::{Ended, FindingKind};

use super::phases::Run;
use super::verdict::state_of;
use crate::cluster::node::replica_at;
use crate::cluster::replica::zone_of;
use crate::cluster::service::AnyService;

/// The share of these runs, in parts per million.
const SALVAGED_PPM: u32 = 50_000;

impl Run<'_> {
    /// The cluster is idle, so the disk of each replica has all operations that it has executed.
    pub(super) fn salvage(&mut self, service: &AnyService) -> Result<(), Ended> {
        let (scenario, disk) = (self.driver.scenario, self.driver.world.disk());
        if !Keyed::new(scenario.seed, "salvage").dice(0, 0).chance_ppm(0, SALVAGED_PPM) {
            return Ok(());
        }
        let configuration = scenario.cluster.configuration_after_restart();
        let Some((node, me, running)) = self.core.iter().find_map(|node| {
            let running = self.replica(node).filter(|_| !self.is_out(node))?.replica();
            Some((node, replica_at(&configuration, node)?, running))
        }) else {
            return Ok(());
        };
        // Corruption that no start has found yet would hide operations for a good reason.
        let read = |zone, offset, bytes: &mut [u8]| {
            disk.read_pristine(node, zone_of(zone), offset, bytes);
            Ok(())
        };
        let salvage = || vsr_core::salvage(&configuration, me, service.machine(), read);
        let commit = running.commit();
        let result = match catch_unwind(AssertUnwindSafe(salvage)) {
            Err(_) => "salvage panics".to_owned(),
            Ok(Err(halt)) => format!("salvage fails: {halt:?}"),
            Ok(Ok(it)) if it.last.op != commit => format!("salvage ends at {}", it.last.op),
            Ok(Ok(it)) if state_of(&it.service) != state_of(running.state_machine().service()) => {
                "salvage gives another state".to_owned()
            }
            Ok(Ok(_)) => return Ok(()),
        };
        let message = format!(
            "The disk of a replica does not give its state back.\n\nthe cluster is idle, and {me} \
             has executed {commit}\n{result}"
        );
        self.broken(FindingKind::Safety, "salvage", message)
    }
}
