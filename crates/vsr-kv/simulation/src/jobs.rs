//! The jobs of `docs/vsr/operations.md`, with their usual mistakes. Each names its section.
//!
//! A job begins with a healthy cluster. Its nodes `a`, `b` and `c` are in a random order.

use std::io;
use std::thread;
use std::time::Duration;

use vsr_core::jitter::Jitter;

use crate::agent::Request;
use crate::clocks::forgo_median;
use crate::machine::{METRICS_PORT, THIS_RELEASE};
use crate::operator::{NODES, Operator, require};
use crate::promise::{broken, eventually, note};

/// The most jobs of a run. Later ones would meet few faults.
const JOBS_MAX: u32 = 2;

/// This many entries make a checkpoint, and `WHOLE_LOG` entries overwrite the whole log.
const CHECKPOINT: u64 = 1_100;
const WHOLE_LOG: u64 = 2_500;

/// After a restart, a node does not know whether these many entries at its end are committed.
const UNPROTECTED: u64 = 16;

/// The time in which nodes that run notice each other.
const MEETING: Duration = Duration::from_millis(500);

const IS_COPY: &str = "is a copy";

type Nodes = [usize; NODES];

impl Operator {
    /// Does a job, unless it returns why not. A cluster of the older build is upgraded instead.
    pub(crate) fn work(&mut self, name: &str, seed: u32) -> Result<(), String> {
        let (name, job): (_, fn(&mut Self, Nodes)) = match name {
            _ if self.jobs == JOBS_MAX => return Err("the operator has gone home".to_owned()),
            _ if self.machines[0].unit.program != THIS_RELEASE => ("upgrade", Self::upgrade),
            "restart" => (name, Self::restart_all),
            "move" => (name, Self::move_node),
            "replace" => (name, Self::lose_disk),
            "forget" => (name, Self::forget),
            "old-copy" => (name, Self::distrust_old_copy),
            "fork" => (name, Self::trust_old_copy),
            "restore" => (name, Self::restore),
            "salvage" => (name, Self::lose_two_disks),
            _ => broken("the operator knows each job", &name),
        };
        self.jobs += 1;
        self.jitter = Jitter::new(u64::from(self.jobs) << 32 | u64::from(seed));
        self.await_health();
        note(name);
        let nodes = self.shuffled();
        job(self, nodes);
        Ok(())
    }

    /// "Restart or upgrade"
    fn restart_all(&mut self, nodes @ [a, b, c]: Nodes) {
        if self.one_in(2) {
            return nodes.into_iter().for_each(|node| self.restart(node));
        }
        note("mistake: two nodes stop at once");
        self.stop(b);
        self.stop(c);
        eventually("a node without a majority is not ready", || self.is_not_ready(a));
        self.machines[b].start();
        self.machines[c].start();
    }

    /// "Restart or upgrade"
    fn upgrade(&mut self, nodes @ [a, b, c]: Nodes) {
        const UPGRADE: &str = "redis-cli -e CLUSTER UPGRADE";
        let old = self.machines[a].unit.program.clone();
        self.restart_with(a, THIS_RELEASE);
        let info = eventually("a node reports its level", || self.machines[a].info());
        let raises_level = info.text("level") != info.text("level_max");
        self.sometimes_fill(a, 40, CHECKPOINT);
        if raises_level && self.one_in(3) {
            note("mistake: CLUSTER UPGRADE beside old nodes");
            if let Ok(reply) = self.machines[a].try_run(UPGRADE) {
                broken("CLUSTER UPGRADE fails unless all members run the new version", &reply);
            }
        }
        if self.one_in(4) {
            note("a disk is lost during the upgrade");
            let [node, ..] = self.shuffled();
            self.stop(node);
            self.replace(node);
            self.await_health();
        }
        self.restart_with(b, THIS_RELEASE);
        if self.one_in(3) {
            note("a node returns to the old version");
            self.restart_with(a, &old);
            self.restart_with(a, THIS_RELEASE);
        }
        self.restart_with(c, THIS_RELEASE);
        self.back_up(a);
        self.machines[b].run(UPGRADE);
        for node in nodes {
            eventually("all nodes adopt the new level", || {
                let info = self.machines[node].info()?;
                require(info.text("level") == info.text("level_max"), || format!("{info:?}"))
            });
            if raises_level && self.one_in(6) {
                note("mistake: the old version after CLUSTER UPGRADE");
                let machine = &mut self.machines[node];
                machine.terminate();
                machine.unit.program.clone_from(&old);
                machine.start_in_vain(
                    "the old version refuses upgraded files",
                    "needs a newer version",
                );
            }
            self.restart_with(node, THIS_RELEASE);
        }
    }

    /// "Replace a machine": the disk is intact.
    fn move_node(&mut self, [a, b, c]: Nodes) {
        if self.one_in(2) {
            return self.move_directory(a);
        }
        note("the address changes too");
        let mut addresses: Vec<_> = self.machines[a].unit.nodes.split(',').collect();
        let address = format!("{}:{}", self.machines[a].host, 7379 + self.jobs);
        addresses[a] = &address;
        let nodes = addresses.join(",");
        for node in [b, a, c] {
            self.machines[node].unit.nodes.clone_from(&nodes);
            if node == a {
                self.move_directory(a);
            } else {
                self.machines[node].terminate();
                self.machines[node].start();
            }
            self.call(node, "INCR filler");
        }
    }

    fn move_directory(&mut self, a: usize) {
        self.stop(a);
        let forgets = self.one_in(2);
        let machine = &mut self.machines[a];
        let old = machine.change_disk();
        machine.copy(&old, &machine.unit.directory.clone());
        if forgets {
            note("mistake: a copy starts without accept-copy");
            machine.start_in_vain("a node refuses a copied directory", IS_COPY);
        }
        machine.accept_copy();
        machine.start();
    }

    /// "Replace a machine": the disk is lost.
    fn lose_disk(&mut self, [a, b, _]: Nodes) {
        self.stop(a);
        self.sometimes_fill(b, 40, CHECKPOINT);
        if self.one_in(2) {
            note("mistake: format instead of replace");
            self.machines[a].create("format");
            self.machines[a].start_in_vain("a cluster refuses a formatted disk", "UnknownDisk");
        }
        self.replace(a);
    }

    /// "Remove and add nodes"
    fn forget(&mut self, [a, b, _]: Nodes) {
        self.machines[a].start_expecting(Some("Removed"));
        eventually("CLUSTER FORGET removes a node", || {
            // An earlier attempt may have succeeded after its reply.
            let reply = self.machines[b].try_run(&format!("redis-cli -e CLUSTER FORGET {a}"));
            reply.or_else(|error| if error.contains("no member") { Ok(error) } else { Err(error) })
        });
        self.machines[a].await_end("a removed node ends");
        self.replace(a);
    }

    /// "An old copy of a node", with `--distrust-disk`. Clients go on, and must lose nothing.
    fn distrust_old_copy(&mut self, nodes @ [a, b, c]: Nodes) {
        self.stop(b);
        let witness = self.go_back(nodes, 0);
        self.machines[c].unit.distrusts_disk = true;
        self.machines[c].start();
        self.machines[b].start();
        thread::sleep(MEETING);
        self.machines[a].start();
        self.await_health();
        self.require_key(b, &witness, "with --distrust-disk, no acknowledged write is lost");
        self.machines[c].unit.distrusts_disk = false;
        self.restart(c);
    }

    /// "An old copy of a node", without the flag. `b` and `c` go on without writes that `a` has.
    fn trust_old_copy(&mut self, nodes @ [a, b, c]: Nodes) {
        const KEEPS: &str =
            "the node with the last copy of writes ends with Forked, and keeps them";
        self.stop(b);
        self.toggle_gate(a);
        let witness = self.go_back(nodes, UNPROTECTED);
        note("mistake: accept-copy for an old copy");
        self.machines[c].accept_copy();
        self.machines[c].start();
        self.machines[b].start();
        self.call(b, "INCR filler");
        for node in [b, c, b].into_iter().take(usize::from(self.one_in(2)) * 3) {
            self.machines[node].terminate();
            self.machines[node].start();
            self.call(node, "INCR filler");
        }
        self.sometimes_fill(b, 12, WHOLE_LOG);
        self.machines[a].start_expecting(Some("Forked"));
        eventually(KEEPS, || self.machines[a].ask(&Request::Ended));
        if self.one_in(2) {
            note("systemd restarts a forked node");
            self.machines[a].start_in_vain(KEEPS, "Forked");
        }
        nodes.into_iter().for_each(|node| self.machines[node].kill());
        self.salvage(a);
        self.require_key(a, &witness, KEEPS);
        self.grow(nodes);
    }

    /// `b` is down. Copies `c`, writes a key and then `entries` through `a`, stops both, and copies
    /// `c` back. Returns the key.
    fn go_back(&mut self, [a, _, c]: Nodes, entries: u64) -> String {
        let (witness, copy) = (format!("witness-{}", self.jobs), format!("copy-{}", self.jobs));
        let directory = self.machines[c].unit.directory.clone();
        self.stop(c);
        self.machines[c].copy(&directory, &copy);
        self.machines[c].start();
        self.call(a, &format!("SET {witness} 1"));
        self.fill(a, entries);
        self.stop(a);
        self.machines[c].kill();
        self.machines[c].copy(&copy, &directory);
        if self.one_in(4) {
            note("mistake: a copy over the files of a node");
            self.machines[c].start_in_vain("a node refuses an old copy over its files", IS_COPY);
        }
        witness
    }

    /// "Back up and restore"
    fn restore(&mut self, nodes @ [_, b, c]: Nodes) {
        forgo_median();
        self.toggle_gate(b);
        let (mistake, stopped, restored) = match self.jitter.below(3) {
            0 => (Some("mistake: restore beside running nodes"), &nodes[..1], &nodes[..1]),
            1 => (Some("mistake: restore on each machine"), &nodes[..], &nodes[..]),
            _ => (None, &nodes[..], &nodes[..1]),
        };
        mistake.into_iter().for_each(note);
        restored.iter().for_each(|node| self.back_up(*node));
        stopped.iter().for_each(|node| self.stop(*node));
        for node in restored {
            self.machines[*node].create("restore --from backup");
            self.machines[*node].start();
        }
        if mistake.is_some() {
            thread::sleep(MEETING);
            eventually("no node is ready while an address answers for another cluster", || {
                nodes.into_iter().try_for_each(|node| self.is_not_ready(node))
            });
            self.stop(b);
            self.stop(c);
        }
        self.grow(nodes);
    }

    /// "Only one disk is left"
    fn lose_two_disks(&mut self, nodes @ [a, b, c]: Nodes) {
        // Without `b`, all that comes before the gate must be durable on `a`.
        self.stop(b);
        self.toggle_gate(c);
        self.stop(a);
        self.stop(c);
        self.salvage(a);
        if self.one_in(2) {
            note("mistake: a lost disk comes back");
            self.machines[c].start_in_vain("a disk of the old cluster ends", "has restored");
        }
        self.grow(nodes);
    }

    /// Begins a new cluster with the disk of a stopped node.
    fn salvage(&mut self, node: usize) {
        forgo_median();
        let machine = &mut self.machines[node];
        machine.create(&format!("restore --accept-loss --from {}", machine.unit.directory));
        machine.start();
    }

    /// Adds `b` and `c` to the restored cluster of `a`, and opens the gate.
    fn grow(&mut self, [a, b, c]: Nodes) {
        self.toggle_gate(a);
        self.replace(b);
        self.replace(c);
    }

    fn restart_with(&mut self, node: usize, program: &str) {
        program.clone_into(&mut self.machines[node].unit.program);
        self.restart(node);
    }

    /// Saves a backup on the machine of a node.
    fn back_up(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        let from = format!("{}:{METRICS_PORT}", machine.host);
        machine.run(&format!("{THIS_RELEASE} backup --from {from} --to backup"));
    }

    fn require_key(&self, node: usize, key: &str, promise: &str) {
        if self.call(node, &format!("EXISTS {key}")) != "1" {
            broken(promise, &format!("{key} is lost"));
        }
    }

    fn is_not_ready(&self, node: usize) -> io::Result<()> {
        match self.machines[node].call("PING") {
            Err(error) if error.to_string().contains("MASTERDOWN") => Ok(()),
            reply => require(false, || format!("{}: {reply:?}", self.machines[node].host)),
        }
    }
}
