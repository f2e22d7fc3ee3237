//! One run of a cluster.
//!
//! Start with `run`, which has the [`Simulation`]. It begins with a cluster from `boot`, goes
//! through the `phases` while the `monitor` records what happens, and ends with a `verdict`.
//!
//! The other modules serve these four:
//!
//! - `roles`: resolves the targets of faults, such as `leader`.
//! - `wait`: polls for progress after the faults have stopped.
//! - `exec`, `checks`, `inspection`: run extra commands, the user's checks, and debugging tools.
//! - `databases`: finds the databases of the servers, and reads their rows.
//! - `twins`: forks without the later faults, which show what should have happened.
//! - `observer_set`: holds the observers, and passes each event to them.
//! - `audits`, `branch`: call the auditors, and give them forks to experiment with.
//! - `seek`: continues the boot of a suite up to one of its tests.
//! - `snapshot`: lets new runs begin at any moment of this one.
//! - `survey`: a few runs that find code locations for faults to aim at.
//! - `calm`: records the run without faults that all searches share.
//! - `restarts`: ends that run with a test of which trusted servers can restart.
//! - `caveats`, `properties`: say what a run has and has not checked.
//! - `transcript`, `held`: add log lines and stalled threads to the message of a failure.
//! - `profile`: finds the thread that makes a run slow.
//! - `meter`: counts the run, and charges its costs to its purpose.

mod audits;
mod boot;
mod branch;
mod calm;
mod caveats;
mod checks;
mod databases;
mod effects;
mod exec;
mod hang;
mod held;
mod inspection;
pub(crate) mod interleaving;
mod late;
mod messages;
mod meter;
mod monitor;
mod observer_set;
mod phases;
mod profile;
mod properties;
mod restarts;
mod roles;
mod run;
mod seek;
mod snapshot;
mod survey;
mod transcript;
mod twins;
mod verdict;
mod wait;

pub use self::boot::not_ready;
pub(crate) use self::boot::{Booted, boot, learn_spin_loops};
pub use self::branch::Branch;
pub use self::inspection::Screen;
pub use self::late::Grace;
pub use self::monitor::{Monitor, Run, World};
pub use self::roles::Roles;
pub(crate) use self::run::Observers;
pub use self::run::{Simulation, SimulationError};
pub(crate) use self::seek::Checkpoints;
pub use self::snapshot::Snapshot;
pub(crate) use self::survey::survey;
pub use self::wait::{Wait, unfinished_clients};
