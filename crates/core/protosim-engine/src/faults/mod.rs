//! Faults and fault plans, for any protocol.
//!
//! A [`Plan`] is a list of [`Step`]s: a [`Fault`] with its trigger and duration. A [`Scheduler`]
//! determines when a step is due, and an [`Injector`] starts and ends its fault. [`draw`] generates
//! plans from seeds.
//!
//! `selector` resolves the targets of a fault, such as `primary`, when it is due. `random_key`
//! keeps those choices stable while the shrinker removes other steps. `swarm` is named after swarm
//! testing: each seed enables a random subset of all faults.

pub mod fault;
mod http;
pub mod injector;
mod job;
pub mod plan;
mod random_key;
pub mod scheduler;
pub mod selector;
pub mod swarm;

pub use fault::{DnsFailure, Fault};
pub use http::HttpFailure;
pub use injector::{FaultId, Injector, Limits, Skipped};
pub use job::JobFailure;
pub use plan::{Gate, Plan, PlanError, Settled, Step, StepDuration, Trigger, WorldEventName};
pub use scheduler::{Scheduler, SchedulerEvent, SettleWait};
pub use selector::{Resolver, Selector, TriggerContext};
pub use swarm::{Swarm, SwarmConfig, TriggerTemplate, draw};
