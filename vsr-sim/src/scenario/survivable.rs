//! Refuses scenarios that no cluster can survive: faults that may destroy all copies of an entry.
//!
//! A budget limits what faults destroy. Without one, a run would only show that data is gone when
//! every disk has lost it.

use protosim_engine::engine::NodeSet;
use protosim_engine::faults::{Fault, Selector};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;

use super::{Cluster, Scenario};
use crate::cluster::budget::Budget;
use crate::cluster::node::node_of;

const REMEDY: &str = "which no cluster survives. Add a budget, such as \"budget\": \"scattered\"";

/// Reports faults that need a budget, if the scenario has none.
pub(crate) fn validate(scenario: &Scenario, validation: &mut Validation<'_>) {
    refuse_trusted_copies(scenario, validation);
    if !scenario.budget.is_by_hand() {
        return;
    }
    let (whole, disk) = (Path::default(), &scenario.disk);
    for (field, rate) in [
        ("rot_ppm", disk.rot_ppm),
        ("lost_ppm", disk.lost_ppm),
        ("misdirected_ppm", disk.misdirected_ppm),
        ("misread_ppm", disk.misread_ppm),
    ] {
        if rate > 0 {
            let message = format!("random corruption may reach all copies of an entry, {REMEDY}");
            validation.refuse(&whole.field("disk").field(field), message);
        }
    }
    let quorums = scenario.cluster.configuration().quorums();
    let is_too_many = |nodes: NodeSet| nodes.count() > quorums.tolerated().max(1).into();
    let mut lost = NodeSet::EMPTY;
    for (place, step) in scenario.steps.iter().enumerate() {
        let Some(fault) = step.action.fault() else { continue };
        let (node, what) = if let Fault::Rot { node, .. } = fault {
            (node, "corrupts all copies")
        } else if let Fault::WipeDisk { node } | Fault::ReplaceDisk { node } = fault {
            (node, "erases all copies")
        } else {
            continue;
        };
        let nodes = named(scenario.names(), node);
        if matches!(fault, Fault::WipeDisk { .. }) {
            lost = lost.union(nodes);
        } else if matches!(fault, Fault::ReplaceDisk { .. }) {
            lost = lost.difference(nodes);
        }
        if is_too_many(nodes) || is_too_many(lost) {
            let path = whole.field("steps").item(place).field("do").field(fault.name());
            validation.refuse(&path.field("node"), format!("this {what} of an entry, {REMEDY}"));
            return;
        }
    }
}

/// Whether a correct cluster survives `fault` in addition to any others within `budget`.
pub(crate) fn survives(cluster: &Cluster, budget: Budget, fault: &Fault) -> bool {
    // A replica that restarts may fetch the wrong state.
    if cluster.wrong_state.is_some() {
        return false;
    }
    let corrupts = fault.corrupts_disk() || matches!(fault, Fault::Misread { .. });
    let erases = matches!(
        fault,
        Fault::WipeDisk { .. } | Fault::ReplaceDisk { .. } | Fault::RestoreDisk { .. }
    );
    // Only a budget keeps such faults from reaching all copies of an entry.
    if budget.is_by_hand() {
        return !corrupts && !erases;
    }
    // A budget counts on the disks of all replicas.
    !corrupts || cluster.removal.is_none()
}

/// Reports disks that may go back to old copies, although their replicas trust them.
fn refuse_trusted_copies(scenario: &Scenario, validation: &mut Validation<'_>) {
    let distrusted: NodeSet = scenario.cluster.distrusted().iter().map(node_of).collect();
    let all = NodeSet::first(scenario.cluster.replicas);
    for (place, step) in scenario.steps.iter().enumerate() {
        let Some(fault @ Fault::RestoreDisk { node }) = step.action.fault() else { continue };
        let nodes = Some(named(scenario.names(), node)).filter(|nodes| !nodes.is_empty());
        if !nodes.unwrap_or(all).intersection(all).difference(distrusted).is_empty() {
            let path = Path::default().field("steps").item(place).field("do").field(fault.name());
            let message = "a replica that trusts an old copy of its disk can lose acknowledged \
                           operations. Add \"distrust\": \"all\" to the cluster";
            validation.refuse(&path.field("node"), message.to_owned());
        }
    }
}

/// The replicas that the selector names together. A role names one of them.
fn named(names: NodeNames, selector: &Selector) -> NodeSet {
    let word = if selector.word() == "all" { "replicas" } else { selector.word() };
    names.fixed(word).unwrap_or_default()
}
