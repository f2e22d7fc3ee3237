//! Keeps the replicas of shared volumes equal, and connects the Unix sockets on them.
//!
//! A machine sees changed files at its next step, which is early enough. A program may be waiting
//! for a socket, though, so those changes also wake their receivers.

use protosim_engine::engine::process::Context;
use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_kernel::{SharedChange, SocketChange};

use super::{Node, NodeCommand};

/// The latency of a Unix socket between containers. Without any, two programs that keep answering
/// each other would stop the simulated time.
const SOCKET_LATENCY: Span = Span::from_ns(50_000);

/// What another machine has done on a shared volume.
#[derive(Clone, Debug)]
pub(crate) enum VolumeChange {
    File(SharedChange),
    Socket(SocketChange),
}

impl Node {
    /// A copy of its kernel that has seen the latest changes of shared files, even if it is idle.
    pub(crate) fn fork_with_current_volumes(&mut self, own: NodeIndex) -> protosim_kernel::Machine {
        let mut fork = self.machine.kernel.fork();
        for change in self.run_context.unseen.borrow().get(&own).into_iter().flatten() {
            if let VolumeChange::File(change) = change {
                fork.apply_shared_change(change);
            }
        }
        fork
    }

    /// Exchanges changes with the other machines, and wakes those that must react.
    pub(super) fn sync_volumes(&mut self, context: &mut Context<'_, Self>) {
        for node in self.share_volumes(context.node()).iter() {
            if node.number() < self.run_context.nodes {
                context.command(node, NodeCommand::Wake, SOCKET_LATENCY);
            }
        }
    }

    /// Passes on its changes, and applies those of the others. Returns the machines to wake.
    pub(crate) fn share_volumes(&mut self, own: NodeIndex) -> NodeSet {
        let all = &mut *self.run_context.unseen.borrow_mut();
        let mut woken = NodeSet::EMPTY;
        let Some(unseen) = all.get_mut(&own) else { return woken };

        let kernel = &mut self.machine.kernel;
        let files = kernel.take_shared_changes();
        let sockets = kernel.take_socket_changes(own.number());
        for change in unseen.drain(..) {
            match change {
                VolumeChange::File(change) => kernel.apply_shared_change(&change),
                VolumeChange::Socket(change) => kernel.apply_socket_change(&change),
            }
        }

        for (node, unseen) in all.iter_mut().filter(|(node, _)| **node != own) {
            unseen.extend(files.iter().cloned().map(VolumeChange::File));
            for change in
                sockets.iter().filter(|change| change.to.is_none_or(|to| to == node.number()))
            {
                unseen.push(VolumeChange::Socket(change.clone()));
                woken.insert(*node);
                // The sender has room again.
                woken.insert(own);
            }
        }
        woken
    }
}
