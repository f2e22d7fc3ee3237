//! Faults and fault plans, for any protocol.
//!
//! A [`Plan`] is a list of [`Step`]s: a [`Fault`] with its trigger and duration. A [`Scheduler`]
//! determines when a step is due, and an [`Injector`] starts and ends its fault. [`draw`] generates
//! plans from seeds, and [`draw_disk_plan`] those with disk faults. [`draw_failing_reads`] draws
//! read errors alone.

pub mod disk_swarm;
pub mod fault;
pub mod injector;
pub mod plan;
mod random_key;
pub mod scheduler;
pub mod selector;
pub mod swarm;
#[cfg(test)]
mod tests;

pub use disk_swarm::{DiskSwarmConfig, draw_disk_plan, draw_failing_reads, draw_rates};
pub use fault::{DnsFailure, Fault};
pub use injector::{FaultId, Injector, Limits, Skipped};
pub use plan::{Gate, Plan, PlanError, Settled, Step, StepDuration, Trigger, WorldEventName};
pub use scheduler::{Scheduler, SchedulerEvent, SettleWait};
pub use selector::{Resolver, Selector, TriggerContext};
pub use swarm::{Swarm, SwarmConfig, TriggerTemplate, draw};
