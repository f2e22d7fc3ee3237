//! A cluster of simulated Linux machines as an ordinary value.
//!
//! A [`Cluster`] describes machines, workloads and oracles. A [`Simulation`] is one run of it:
//!
//! ```no_run
//! use protosim_cluster::{Cluster, Simulation};
//! use protosim_engine::engine::{Seed, Time};
//! use protosim_engine::faults::{Fault, Selector};
//!
//! # fn load() -> std::sync::Arc<Cluster> { unreachable!() }
//! let cluster = load(); // for example with `protosim_config::load`
//! let mut run = Simulation::boot(&cluster, &cluster.draw(Seed::new(42), &Default::default()))?;
//! run.run_until(Time::from_ns(2_000_000_000));
//!
//! // What would a power loss leave at this moment? The original does not notice.
//! let mut fork = run.fork();
//! fork.inject(&Fault::PowerLoss { nodes: Selector::new("db") })?;
//! fork.inject(&Fault::Restart { node: Selector::new("db") })?;
//! println!("{:?}", fork.exec("db", "ls -l /data")?.stdout);
//!
//! println!("{:?}", run.finish().verdict);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The crate has no global configuration, so a process can simulate several clusters at once.
//! It makes no promise of stability. It knows no workload by name.
//!
//! | module | purpose |
//! |---|---|
//! | [`config`] | the machines, their programs, and the timeouts of a test |
//! | [`scenario`] | the section `cluster` of a scenario |
//! | [`history`] | operations and answers, and the kinds of anomalies among them |
//! | [`oracle`] | the trait [`Oracle`](oracle::Oracle), which judges a run |
//! | [`auditor`] | the trait through which `protosim-health` finds leaks and retry storms |
//! | [`machine`] | one machine: its kernel, its supervisor, and its share of the workload |
//! | [`workload`] | the traits through which a workload takes part in a run |
//! | [`experiment`] | the traits for seeds that each run a planned experiment |
//! | [`round_trips`] | the distinct requests between machines, at which faults can aim |
//! | [`tap`] | the traits through which `protosim-debugger` observes a run |
//! | `nemesis` | the trait [`Nemesis`], which draws the faults of a seed |
//! | `pool` | the threads that own machines |
//! | `cluster` | [`Cluster`], which joins all of these |
//! | `simulation` | [`Simulation`]: the boot, the phases of a run, and its verdict |
//! | `runner` | runs scenarios from snapshots on several threads |
//! | `system` | connects a cluster to the sweeps, the shrinker and the reports |
//!
//! The small modules: `dns` is the name server, `packet_text` describes payloads for reports, and
//! `syscall_log` helps to find where two runs of one scenario diverge.

pub mod auditor;
mod bridges;
mod cluster;
pub mod config;
mod dns;
pub mod experiment;
pub mod history;
mod http_faults;
pub mod machine;
mod nemesis;
pub mod oracle;
mod packet_text;
mod pool;
pub mod property_names;
pub mod round_trips;
mod runner;
pub mod scenario;
mod simulation;
mod syscall_log;
mod system;
pub mod tap;
pub mod time_skip;
pub mod workload;

pub use cluster::{Cluster, Mark, Parameters};
pub use nemesis::Nemesis;
pub use runner::Runner;
pub use simulation::{
    Branch, Monitor, Roles, Run, Screen, Simulation, SimulationError, Wait, World, not_ready,
    unfinished_clients,
};
