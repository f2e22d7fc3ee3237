//! Renames the nodes in a scenario: between canonical names (`r0`) and the user's (`db`), or after
//! the shrinker has removed some.
//!
//! A [`Rename`] maps a selector to its new name, or to `None` if its node is gone. The functions
//! that apply it return `false` if their part of the scenario needs such a node, and must be
//! removed.

use super::untyped::{HasNodes, HasSelectors, Rename, Sections};
use super::{Action, Request, Scenario};
use crate::faults::{Fault, Selector, Step};
use crate::names::{BUSY, NodeNames};

impl<S: Sections<Cluster: HasNodes, Expectation: HasSelectors>> Scenario<S> {
    /// Renames all nodes. Removes the steps and packet faults that mention a node that is gone.
    pub fn rename_nodes(&mut self, name: &Rename<'_>) {
        self.steps.retain_mut(|step| rename_step(step, name));
        self.packet_faults.retain_mut(|fault| fault.from.rename(name) && fault.to.rename(name));
    }

    /// The scenario in the user's names, for a file or a report. It cannot run.
    #[must_use]
    pub fn spelled(&self) -> Self
    where
        Self: Clone,
    {
        let mut spelled = self.clone();
        spelled.translate(NodeNames::spell);
        spelled
    }

    /// Replaces each word by [`NodeNames::spell`] or [`NodeNames::canonical`] of it.
    pub fn translate(&mut self, translate: fn(NodeNames, &Selector) -> Selector) {
        let names = self.names();
        if names.aliases.is_empty() {
            return;
        }
        let name = |word: &Selector| Some(translate(names, word));
        self.rename_nodes(&name);
        for state in &mut self.expect.states {
            state.rename_nodes(&name);
        }
    }
}

fn rename_step(step: &mut Step<Action<impl HasSelectors>>, name: &Rename<'_>) -> bool {
    let triggers = step.on.iter_mut().chain(step.lasts.trigger_mut());
    let mut selectors =
        triggers.flat_map(|trigger| trigger.node.iter_mut().chain(&mut trigger.peer));
    if !selectors.all(|selector| selector.rename(name)) {
        return false;
    }
    match &mut step.action {
        Action::Fault(fault) => fault.rename(name),
        Action::Request(request) => request.rename(name),
        Action::Expect(expectation) => expectation.rename_nodes(name),
    }
}

impl Request {
    /// Renames the client, and the server at the end of `read k0 from r1`.
    pub(crate) fn rename(&mut self, name: &Rename<'_>) -> bool {
        let is_server =
            |word: &Selector| NodeNames::is_numbered(word) && word.word().starts_with('r');
        if let Some((operation, old)) = self.operation.rsplit_once(" from ") {
            let old = Selector::new(old);
            match name(&old) {
                Some(new) if is_server(&old) || is_server(&new) => {
                    self.operation = format!("{operation} from {new}");
                }
                None if is_server(&old) => return false,
                Some(_) | None => {}
            }
        }
        self.from.rename(name)
    }
}

impl Fault {
    /// Renames all nodes in it. Returns `false` if it needs one that is gone.
    pub fn rename(&mut self, name: &Rename<'_>) -> bool {
        let Self::Partition { sides } = self else {
            return self.selectors_mut().into_iter().all(|word| word.rename(name));
        };

        // A partition can lose nodes, as long as two sides remain.
        let before = sides.concat().len();
        for side in &mut *sides {
            side.retain_mut(|word| word.rename(name));
        }
        if sides.concat().len() == before {
            return true;
        }
        sides.retain(|side| !side.is_empty());
        sides.len() > 1
    }
}

impl Selector {
    pub(super) fn rename(&mut self, name: &Rename<'_>) -> bool {
        // In `busy-r0`, only `r0` is a name.
        let prefix = if self.word().starts_with(BUSY) { BUSY } else { "" };
        let plain = &self.word()[prefix.len()..];
        let Some(new) = name(&Self::new(plain)) else { return false };
        *self = Self::new(format!("{prefix}{new}"));
        true
    }
}
