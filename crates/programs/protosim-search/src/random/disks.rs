//! The faults that only the profile `harsh-disk` has.

use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Step};

use crate::nemesis::{EVEN_PPM, Plan, small};

/// The share of runs with a harsh disk that have bit rot. They check fewer properties.
const BIT_ROT_PPM: u32 = 200_000;

impl Plan<'_> {
    /// Disks fail for a while. A power loss often follows, and shows what the errors have cost.
    pub(super) fn disk_errors(&mut self) {
        for _ in 0..self.stream.within(1, 3) {
            let node = self.server();
            let at = self.stream.below(self.duration.as_ns());
            let fault = match self.stream.below(5) {
                0 => Fault::ReadError { node: node.clone() },
                1 => Fault::WriteError { node: node.clone() },
                // With one free block, the disk fills up in the middle of a write.
                2 => Fault::FullDisk {
                    node: node.clone(),
                    free: at.is_multiple_of(3).then_some(4096),
                },
                _ => Fault::FailFlush { node: node.clone() },
            };
            self.push_for(Step::at(Time::from_ns(at), fault), 10, 300, "a disk fails");
            if self.stream.chance_ppm(EVEN_PPM) {
                let gap = Span::from_ns(self.stream.below(self.duration.as_ns() - at));
                self.push_for(
                    Step::after(gap, Fault::PowerLoss { nodes: node }),
                    2,
                    200,
                    "its power fails",
                );
            }
        }
    }

    /// One sector of one server becomes corrupt. A restart makes its programs read their files.
    pub(super) fn bit_rot(&mut self) {
        if !self.stream.chance_ppm(BIT_ROT_PPM) {
            return;
        }
        let node = self.server();
        let duration = self.duration.as_ns();
        let at = self.stream.within(duration / 8, duration * 3 / 4);
        let seed = self.stream.below(1000);
        let fault = Fault::BitRot { node: node.clone(), seed: small(seed) };
        if self.allowed(&fault).contains(&node) {
            self.push(Step {
                why: "a sector decays".to_owned(),
                ..Step::at(Time::from_ns(at), fault)
            });
            let step = Step::after(Span::from_ms(1), self.stop(node));
            self.push_for(step, 2, 50, "its server stops");
        }
    }
}
