//! One run of a cluster.

mod boot;
mod caveats;
mod checks;
mod composer;
mod held;
mod inspection;
mod monitor;
mod orders;
mod phases;
mod profile;
mod properties;
mod roles;
mod run;
mod store;
mod survey;
mod transcript;
mod twins;

pub(crate) use self::boot::{Booted, boot, learn_spin_loops};
pub use self::monitor::Monitor;
pub use self::roles::Roles;
pub(crate) use self::run::Observers;
pub use self::run::{Simulation, SimulationError};
pub(crate) use self::survey::survey;
