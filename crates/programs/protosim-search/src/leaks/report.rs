//! Describes a leak, and plots its growth.

use protosim_cluster::Simulation;
use protosim_engine::engine::NodeSet;
use protosim_engine::format;
use protosim_engine::run::{Description, Finding, FindingKind, Labeled, Part};

use super::census::Resource;
use super::origin::Origin;
use super::repetition::Repetition;
use super::soak::{FINAL_REST, Growth, OBSERVED};
use crate::health::call_sites;

/// The length of the longest bar, in characters.
const PLOT_WIDTH: u64 = 40;

pub(super) fn finding(
    simulation: &Simulation,
    repetition: &Repetition,
    leak: &Growth,
    origin: Option<&Origin>,
    thread_name: Option<String>,
) -> Finding {
    let config = simulation.config();
    let machine = &config.machines[leak.node.index()];
    let what = name(leak.resource);
    let selectors = repetition.fault.selectors().into_iter();
    let victims = selectors.filter_map(|word| config.names.possible(word));
    let fault = format::fault(
        &repetition.fault,
        victims.fold(NodeSet::EMPTY, NodeSet::union),
        config.names,
    );

    let mut headline = format!("{} leaks {what} while this fault repeats: {fault}.", machine.name);
    if let Some(name) = thread_name {
        headline += &format!(" The commonest name among the new ones is `{name}`.");
    }
    let mut message = Description::new(headline);
    let frames = match origin {
        None => &[][..],
        Some(Origin::BlockedIn(frames)) => {
            let title = "They are blocked in:".to_owned();
            message.push(Part::Stack { title, frames: call_sites::innermost(frames) });
            frames
        }
        // Any allocation may be the one that makes a heap grow, so it is no part of the signature.
        Some(Origin::CreatedBy(site)) if leak.resource == Resource::Memory => {
            message.push(site.part("It grows most often in"));
            &[]
        }
        Some(Origin::CreatedBy(site)) => {
            message.push(site.part("They are created by"));
            &site.frames
        }
    };
    message.push(plot(leak));
    message.push(Part::prose(format!(
        "The faults after the first {OBSERVED} ran in a fork of this run. The twin had the same \
         load without them.\nMost of the growth remained after {FINAL_REST} of rest."
    )));

    let mut place = format!("{what} on {}", machine.group);
    if let Some(frame) = frames.first() {
        place += &format!(", in `{}`", frame.function);
    }
    let property = leak.resource.property().name();
    Finding { kind: FindingKind::Cost, property, test: None, place, message, at: simulation.now() }
}

/// A violation that only the further repetitions have caused.
pub(super) fn violation_in_soak(
    simulation: &Simulation,
    violation: &Finding,
    faults: u64,
) -> Finding {
    let note = format!(
        "This happened at {} in a fork of this run, which repeated the fault up to {faults} \
         times to confirm a suspected leak.",
        format::time(violation.at),
    );
    let message = violation.message.clone().with(Part::prose(note));
    Finding { message, at: simulation.now(), ..violation.clone() }
}

fn name(resource: Resource) -> String {
    let name = match resource {
        Resource::Connections { port } => return format!("connections to port {port}"),
        Resource::Processes => "processes",
        Resource::Zombies => "zombie processes",
        Resource::AcceptedConnections => "accepted connections",
        Resource::Goroutines => "goroutines",
        Resource::Threads => "threads",
        Resource::Sockets => "sockets",
        Resource::Pipes => "pipes",
        Resource::Files => "open files",
        Resource::OtherDescriptors => "file descriptors",
        Resource::Memory => "memory",
    };
    name.to_owned()
}

fn quantity(resource: Resource, amount: u64) -> String {
    const MIB: u64 = 1 << 20;

    if resource == Resource::Memory {
        format!("{}.{} MiB", format::count(amount / MIB), amount % MIB * 10 / MIB)
    } else {
        format::count(amount)
    }
}

/// A bar for each census. The bars show the growth, because a runtime may begin with gigabytes.
fn plot(leak: &Growth) -> Part {
    let base = leak.points[0].amount;
    let range = leak.last().amount - base;
    let mut rows = vec![Labeled::new("faults", name(leak.resource))];
    for point in &leak.points {
        let length = (point.amount - base) * (PLOT_WIDTH - 1) / range;
        let bar = String::from_iter((0..=length).map(|_| '#'));
        let mut text = format!("{bar} {}", quantity(leak.resource, point.amount));
        if point.faults > OBSERVED
            && let Some(in_twin) = point.in_twin
        {
            text += &format!(" (twin: {})", quantity(leak.resource, in_twin));
        }
        rows.push(Labeled::new(point.faults.to_string(), text));
    }
    Part::Table { title: None, rows }
}
