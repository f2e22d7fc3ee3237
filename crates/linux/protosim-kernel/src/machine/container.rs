//! The methods that make a machine behave like a container: its mounts, and its life cycle.
//!
//! Each machine has its own replica of a shared volume. The simulator keeps the replicas equal by
//! passing the changes of each machine to all others.

use std::net::Ipv4Addr;
use std::sync::Arc;

use super::Machine;
use crate::Error;
use crate::config::Owner;
use crate::event::Job;
use crate::fs::{self, Mount, SharedChange};
use crate::net::{self, SocketChange, tunnel};
use crate::process::{self, INIT, Signal};

impl Machine {
    /// Mounts a file system, before any program runs. Outer mounts must come first.
    ///
    /// # Errors
    ///
    /// If the source is missing, or the path leads through a file or `/proc`.
    pub fn mount(&mut self, mount: &Mount) -> Result<(), Error> {
        fs::mount(&mut self.kernel, &mut *self.platform, mount)
            .map_err(|error| Error::Install(mount.target.clone(), error))
    }

    /// Creates the directories of an absolute path that are missing.
    ///
    /// # Errors
    ///
    /// If the path leads through a file or `/proc`.
    pub fn create_directories(&mut self, path: &str) -> Result<(), Error> {
        fs::create_directories(&mut self.kernel, &mut *self.platform, path)
            .map_err(|error| Error::Install(path.to_owned(), error))
    }

    /// Changes the owner of a file, and its mode if one is given.
    ///
    /// # Errors
    ///
    /// If the machine has no such file of its own.
    pub fn set_permissions(
        &mut self,
        path: &str,
        owner: Owner,
        mode: Option<u32>,
    ) -> Result<(), Error> {
        fs::set_permissions(&mut self.kernel, &mut *self.platform, path, owner, mode)
            .map_err(|error| Error::Install(path.to_owned(), error))
    }

    /// Makes the root file system read-only. Mounts stay as they are.
    pub fn protect_root(&mut self) {
        fs::protect_root(&mut self.kernel);
    }

    /// Empties the file systems in memory, as the restart of a container does.
    pub fn clear_memory(&mut self) {
        fs::clear_memory(&mut self.kernel);
    }

    /// Remembers the files outside of mounts, for [`discard_layer`](Self::discard_layer).
    pub fn save_layer(&mut self) {
        fs::layer::save(&mut self.kernel);
    }

    /// Undoes all changes outside of mounts, as recreating a container does.
    pub fn discard_layer(&mut self) {
        fs::layer::discard(&mut self.kernel, &mut *self.platform);
    }

    /// The name that `uname` returns.
    #[must_use]
    pub fn hostname(&self) -> &str {
        &self.kernel.config.name
    }

    /// Changes the name that `uname` returns. The files in `/etc` stay as they are.
    pub fn set_hostname(&mut self, name: String) {
        Arc::make_mut(&mut self.kernel.config).name = name;
    }

    /// The addresses of `eth0`, `eth1` and so on.
    #[must_use]
    pub fn interfaces(&self) -> &[Ipv4Addr] {
        &self.kernel.config.interfaces
    }

    /// Replaces [`Config::interfaces`](crate::Config::interfaces).
    pub fn set_interfaces(&mut self, addresses: Vec<Ipv4Addr>) {
        Arc::make_mut(&mut self.kernel.config).interfaces = addresses;
    }

    /// Forgets the connections of closed sockets, as removing a network namespace does.
    pub fn drop_closed_connections(&mut self) {
        net::drop_orphans(&mut self.kernel);
    }

    /// Suspends or resumes all threads, without a signal. The kernel still accepts connections.
    pub const fn set_frozen(&mut self, is_frozen: bool) {
        self.kernel.scheduler.is_frozen = is_frozen;
    }

    /// Sends a signal to all processes of a job.
    pub fn signal_all(&mut self, job: Job, signal: Signal) {
        for pid in self.kernel.tasks.of_job(job) {
            process::send_from_outside(&mut self.kernel, pid, signal);
        }
    }

    /// The changes of shared volumes since the last call.
    pub fn take_shared_changes(&mut self) -> Vec<SharedChange> {
        fs::take_shared(&mut self.kernel)
    }

    /// The changes of the Unix sockets on shared volumes since the last call.
    ///
    /// `own` is the number of this machine. Taking data may unblock its sender, which then needs
    /// another run.
    pub fn take_socket_changes(&mut self, own: u8) -> Vec<SocketChange> {
        tunnel::take(&mut self.kernel, &mut *self.platform, own)
    }

    /// Applies a change of another machine's sockets, in order with those of its files.
    pub fn apply_socket_change(&mut self, change: &SocketChange) {
        tunnel::apply(&mut self.kernel, &mut *self.platform, change);
    }

    /// Applies a change of another machine. All of them must arrive in order, before the next run.
    pub fn apply_shared_change(&mut self, change: &SharedChange) {
        fs::apply_shared(&mut self.kernel, &mut *self.platform, change);
    }

    /// Whether a command is process 1, and neither handles, blocks nor waits for a signal.
    #[must_use]
    pub fn ignores_as_init(&self, job: Job, signal: Signal) -> bool {
        let tasks = &self.kernel.tasks;
        tasks.job_leader(job) == Some(INIT)
            && signal != Signal::KILL
            && !tasks.expects(INIT, signal)
    }
}
