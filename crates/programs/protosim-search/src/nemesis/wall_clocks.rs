//! Wall clocks that disagree from the start of a run, as those of real machines always do.

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::Action;

use super::plan::EVEN_PPM;

/// The share of seeds with such clocks.
const OFFSET_PPM: u32 = 400_000;

/// The ranges of offsets in milliseconds: those with working time synchronization, and without.
const OFFSETS: [(u64, u64); 2] = [(1, 250), (250, 3_000)];

/// In some seeds, appends steps that offset the wall clocks of about half of the servers.
pub(crate) fn offset_wall_clocks(config: &Config, scenario: &mut Scenario) {
    let stream = &mut scenario.seed.stream("wall clocks");
    if config.names.servers < 2 || !stream.chance_ppm(OFFSET_PPM) {
        return;
    }
    let mut nodes = Vec::from_iter(NodeIndex::first(config.names.servers));
    nodes.retain(|node| config.allows_on(FaultKind::Clock, *node));
    // The programs have read their clocks during the boot, so a step back is also a jump. It is
    // needed only to fall behind a server whose clock must stay right.
    let may_go_back = nodes.len() < config.servers().len();
    stream.shuffle(&mut nodes);
    nodes.truncate(nodes.len().div_ceil(2));

    for node in nodes {
        let node = config.names.name(node);
        let (least, most) = *stream.pick(&OFFSETS);
        let by = Span::from_ms(stream.magnitude(least, most));
        let fault = if may_go_back && stream.chance_ppm(EVEN_PPM) {
            Fault::WallBack { node, by }
        } else {
            Fault::WallAhead { node, by }
        };
        let step = Step::at(Time::ZERO, Action::Fault(fault));
        scenario.steps.push(Step { why: "wall clocks differ".to_owned(), ..step });
    }
}
