//! Tells leaks from pools, caches and stored data, by repeating the fault in a branch of the run.
//!
//! A suspect is cleared as soon as it levels off, grows no faster than in a fault-free twin, or is
//! released during a long rest. So a healthy server rarely pays for more than the first checkpoint.

use protosim_cluster::config::HealthProperty;
use protosim_cluster::{Branch, Simulation};
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::run::Ended;

use super::census::{Census, Resource};
use super::repetition::Repetition;

/// The number of faults before the first census. The first error loads code and fills caches.
pub(super) const WARM_UP: u64 = 1;
/// The number of faults before the second one.
pub(super) const OBSERVED: u64 = Repetition::COUNT - 1;

/// The numbers of faults after which the suspects are counted again.
const CHECKPOINTS: [u64; 4] = [10, 20, 30, 40];

/// No pool grows by this much. Further faults might only hit the limit of 1,024 descriptors, which
/// would look like leveling off.
const RUNAWAY_GROWTH: u64 = 400;

/// A leak may depend on timing, so it only needs to occur in one of this many faults.
const FAULTS_PER_LEAK: u64 = 3;
/// Allocators take memory in chunks, so slower growth than this cannot be told from noise.
const BYTES_PER_FAULT: u64 = 64 << 10;

/// Most idle timeouts and keepalives take at most five minutes.
pub(super) const FINAL_REST: Span = Span::from_secs(6 * 60);

/// The amount of a resource after some number of faults.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) faults: u64,
    pub(super) amount: u64,
    /// The amount at the same time in the twin, whose faults have ended at [`OBSERVED`]. `None`
    /// if the twin has not run that far.
    pub(super) in_twin: Option<u64>,
}

/// A resource of one server that has grown so far.
#[derive(Clone, Debug)]
pub(super) struct Growth {
    pub(super) resource: Resource,
    pub(super) node: NodeIndex,
    /// At least two.
    pub(super) points: Vec<Point>,
}

impl Growth {
    pub(super) fn last(&self) -> Point {
        self.points[self.points.len() - 1]
    }

    /// Whether an increase is too large for this many faults.
    fn is_excessive(&self, increase: u64, faults: u64) -> bool {
        if self.resource == Resource::Memory {
            increase >= faults * BYTES_PER_FAULT
        } else {
            increase * FAULTS_PER_LEAK >= faults
        }
    }

    fn is_runaway(&self) -> bool {
        self.resource != Resource::Memory
            && self.last().amount - self.points[0].amount >= RUNAWAY_GROWTH
    }

    /// Whether the resource has kept growing since the last point.
    fn continues_to(&self, next: Point) -> bool {
        let last = self.last();
        let mut increase = next.amount.saturating_sub(last.amount);
        if self.resource.grows_with_data()
            && let Some((before, after)) = last.in_twin.zip(next.in_twin)
        {
            increase = increase.saturating_sub(after.saturating_sub(before));
        }
        self.is_excessive(increase, next.faults - last.faults)
    }
}

pub(super) struct Soak<'a> {
    repetition: &'a Repetition,
    /// The branch in which the fault goes on.
    pub(super) branch: Branch,
    twin: Branch,
    /// How often the fault has occurred in `branch`.
    pub(super) faults: u64,
    suspects: Vec<Growth>,
}

impl<'a> Soak<'a> {
    /// Finds the suspects of a run that has had [`OBSERVED`] faults.
    pub(super) fn begin(
        simulation: &mut Simulation,
        repetition: &'a Repetition,
        baseline: &Census,
        properties: &[HealthProperty],
    ) -> Self {
        let mut branch = simulation.branch();
        branch.sustain_load();
        let census = Census::take(&mut branch);

        let mut suspects = Vec::new();
        for (resource, node) in census.keys() {
            let point = |faults, amount| Point { faults, amount, in_twin: Some(amount) };
            let before = baseline.get(resource, node);
            let after = census.get(resource, node);
            let points = vec![point(WARM_UP, before), point(OBSERVED, after)];
            let growth = Growth { resource, node, points };
            if properties.contains(&resource.property())
                && growth.is_excessive(after.saturating_sub(before), OBSERVED - WARM_UP)
            {
                suspects.push(growth);
            }
        }
        Self { repetition, twin: branch.fork(), branch, faults: OBSERVED, suspects }
    }

    /// Returns the suspects that are leaks. It ends early if a server crashes in the branch.
    pub(super) fn run(&mut self) -> Result<Vec<Growth>, Ended> {
        for checkpoint in CHECKPOINTS {
            if self.suspects.iter().any(Growth::is_runaway) {
                self.suspects.retain(Growth::is_runaway);
                break;
            }
            if self.suspects.is_empty() || self.branch.violation().is_some() {
                return Ok(Vec::new());
            }
            tracing::debug!(checkpoint, suspects = ?self.suspects, "repeating the fault");
            self.advance_to(checkpoint)?;
        }
        if !self.suspects.is_empty() {
            self.rest()?;
        }
        Ok(std::mem::take(&mut self.suspects))
    }

    fn advance_to(&mut self, faults: u64) -> Result<(), Ended> {
        let count = faults - std::mem::replace(&mut self.faults, faults);
        repeat(&mut self.branch, self.repetition, count)?;
        let census = Census::take(&mut self.branch);
        // The twin can only clear suspects, so it need not run if none is left without it.
        self.suspects.retain(|suspect| {
            let amount = census.get(suspect.resource, suspect.node);
            suspect.continues_to(Point { faults, amount, in_twin: None })
        });
        if self.suspects.is_empty() {
            return Ok(());
        }

        // A report needs one comparison, and a verdict needs them all only for stored data.
        let has_data = self.suspects.iter().any(|suspect| suspect.resource.grows_with_data());
        let mut twin = None;
        if faults == CHECKPOINTS[0] || has_data {
            self.twin.run_for(self.repetition.period().times(count))?;
            twin = Some(Census::take(&mut self.twin));
        }
        self.suspects.retain_mut(|suspect| {
            let amount = census.get(suspect.resource, suspect.node);
            let in_twin = twin.as_ref().map(|twin| twin.get(suspect.resource, suspect.node));
            let point = Point { faults, amount, in_twin };
            let continues = suspect.continues_to(point);
            suspect.points.push(point);
            continues
        });
        Ok(())
    }

    /// Clears the suspects that lose half of their growth once the servers are left alone.
    fn rest(&mut self) -> Result<(), Ended> {
        let mut rested = self.branch.fork();
        rested.stop_load();
        rested.run_for(FINAL_REST)?;
        let census = Census::take(&mut rested);
        self.suspects.retain(|suspect| {
            let halfway = suspect.points[0].amount.midpoint(suspect.last().amount);
            census.get(suspect.resource, suspect.node) > halfway
        });
        Ok(())
    }
}

/// Injects the fault `count` times, each followed by its rest.
pub(super) fn repeat(
    branch: &mut Branch,
    repetition: &Repetition,
    count: u64,
) -> Result<(), Ended> {
    for _ in 0..count {
        branch.inject(&repetition.fault);
        branch.run_for(repetition.length)?;
        branch.heal();
        branch.run_for(repetition.rest)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {

    use super::*;

    /// Whether a resource still leaks if ten more faults add this much, and this much in the twin.
    fn leaks(resource: Resource, increase: u64, in_twin: u64) -> bool {
        let points = vec![Point { faults: 10, amount: 7, in_twin: Some(7) }];
        let growth = Growth { resource, node: NodeIndex::new(0), points };
        growth.continues_to(Point { faults: 20, amount: 7 + increase, in_twin: Some(7 + in_twin) })
    }

    #[test]
    fn pool_that_levels_off_is_no_leak() {
        assert!(leaks(Resource::Sockets, 4, 0));
        assert!(!leaks(Resource::Sockets, 3, 0));
        assert!(leaks(Resource::Memory, 640 << 10, 0));
        assert!(!leaks(Resource::Memory, 639 << 10, 0));
    }

    #[test]
    fn twin_excuses_only_what_grows_with_the_data() {
        assert!(!leaks(Resource::Files, 10, 10));
        assert!(leaks(Resource::Files, 20, 10));
        assert!(leaks(Resource::Threads, 10, 10));
    }
}
