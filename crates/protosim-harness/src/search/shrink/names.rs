//! Renames nodes in steps and packet faults after some of them were removed.

use protosim_engine::faults::{Fault, Selector, Trigger};
use protosim_engine::names::{BUSY, split_server, with_server};
use protosim_engine::scenario::{Action, NamedPacketFault, Request, Scenario, UntypedStep};

/// Returns the new name of a node. `None` if the node is gone.
type Rename<'a> = dyn Fn(&Selector) -> Option<Selector> + 'a;

/// Renames all nodes in steps and packet faults, and removes those that mention a node without a
/// new name.
pub(super) fn rename_nodes(scenario: &mut Scenario, name: &Rename<'_>) {
    scenario.steps.retain_mut(|step| rename_step(step, name));
    scenario.packet_faults.retain_mut(|fault| rename_packet_fault(fault, name));
}

fn rename_step(step: &mut UntypedStep, name: &Rename<'_>) -> bool {
    let mut triggers = step.on.iter_mut().chain(step.lasts.trigger_mut());
    triggers.all(|trigger| rename_trigger(trigger, name))
        && match &mut step.action {
            Action::Fault(fault) => rename_fault(fault, name),
            Action::Request(request) => rename_request(request, name),
            Action::Expect(expectation) => expectation.rename(&mut |word| rename(word, name)),
        }
}

fn rename_request(request: &mut Request, name: &Rename<'_>) -> bool {
    if let Some((operation, server)) = split_server(&request.operation) {
        let Some(new) = name(&Selector::new(format!("r{server}"))) else { return false };
        request.operation = with_server(operation.to_owned(), numbered(&new, 'r'));
    }
    rename(&mut request.from, name)
}

fn rename_trigger(trigger: &mut Trigger, name: &Rename<'_>) -> bool {
    trigger.node.iter_mut().chain(&mut trigger.peer).all(|word| rename(word, name))
}

/// A partition stays as long as two sides have nodes.
fn rename_fault(fault: &mut Fault, name: &Rename<'_>) -> bool {
    if let Fault::Partition { sides } = fault {
        for side in &mut *sides {
            side.retain_mut(|word| rename(word, name));
        }
        sides.retain(|side| !side.is_empty());
        return sides.len() > 1;
    }
    fault.selectors_mut().into_iter().all(|word| rename(word, name))
}

fn rename_packet_fault(fault: &mut NamedPacketFault, name: &Rename<'_>) -> bool {
    rename(&mut fault.from, name) && rename(&mut fault.to, name)
}

fn rename(word: &mut Selector, name: &Rename<'_>) -> bool {
    let (prefix, plain) = match word.word().strip_prefix(BUSY) {
        Some(plain) => (BUSY, Selector::new(plain)),
        None => ("", word.clone()),
    };
    match name(&plain) {
        Some(new) => *word = Selector::new(format!("{prefix}{new}")),
        None => return false,
    }
    true
}

/// The number in a name such as `r3` or `c12`, where `letter` is `r` or `c`.
pub(super) fn numbered(word: &Selector, letter: char) -> Option<u8> {
    word.word().strip_prefix(letter)?.parse().ok()
}
