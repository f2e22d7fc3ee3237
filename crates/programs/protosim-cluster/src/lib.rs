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
//! | [`observer`] | the events of a run, and the trait for all that watch them |
//! | [`machine`] | one machine: its kernel, its supervisor, and its share of the workload |
//! | [`workload`] | the traits through which a workload takes part in a run |
//! | [`experiment`] | the traits for seeds that each run a planned experiment |
//! | [`round_trips`] | the distinct requests between machines, at which faults can aim |
//! | [`tap`] | the traits through which `protosim-debugger` records a run |
//! | [`search`], `seeds` | the trait for a way to look for bugs, and how a seed becomes a scenario |
//! | [`calm_run`] | what the one run without faults tells all searches |
//! | [`circumstance`] | what differs between the machines and days on which a test runs |
//! | [`suite`] | the tests of a suite: their inventory, and their results in a run |
//! | `pool` | the threads that own machines |
//! | `cluster` | [`Cluster`], which joins all of these |
//! | `simulation` | [`Simulation`]: the boot, the phases of a run, and its verdict |
//! | `runner` | runs scenarios from snapshots on several threads |
//! | `system` | connects a cluster to the sweeps, the shrinker and the reports |
//!
//! The small modules: `dns` is the name server, `packet_text` describes payloads for reports, and
//! `syscall_log` helps to find where two runs of one scenario diverge.
//!
//! # Design
//!
//! **Forks.** All state of a run is in its world, and in the agents, coordinators and observers of
//! its workloads. Workloads and oracles themselves are immutable, and forks share them. To check
//! for any cluster that a fork changes nothing, run
//! `cargo run -p protosim-workloads --example forks -- FILE 20`.
//!
//! **Boot.** The cluster boots with a fixed seed and no faults, and syncs its files. Each run forks
//! the booted machines into a new world, whose time starts at zero. The machines' clocks keep
//! running, and packets that were in flight are sent again. A cold run uses the booted machines
//! directly, and has the same hash. For faults during the first start, a second set of snapshots
//! holds the cluster after its setup.
//!
//! **Identity.** A packet's identity is derived from the input that caused it: a packet, a request,
//! or the time of a deadline. So removing a request leaves the delays and losses of other packets
//! unchanged. The hash of a machine's system calls enters the trace hash after each step.
//!
//! **Observers** add no event, so they change no hash. Neither does the model of traffic, which
//! annotates each packet as it is sent. It always follows connections. A boot also decodes them,
//! because a run may execute what the boot has prepared. A run decodes only for a trace, a report,
//! experiments, a fault at a round trip, or an observer that asks for it.
//!
//! **Containers** are ordinary machines, whose supervisor adds Docker's rules. The kernel outlives
//! its container: each start gets a new PID namespace, and a deploy resets the writable layer.
//!
//! **Names.** Scenarios in memory call the servers `r0`, `r1` and so on. Files and reports have the
//! user's names instead, and `NodeNames` translates between the two.
//!
//! **Rust tests** use the same JSON lines as any other client. An operation is sent as the ID of
//! the random draw that generates it, so this crate does not depend on the test's types.

mod accounts;
mod bridges;
mod cache;
pub mod calm_run;
mod cancellation;
pub mod circumstance;
mod cluster;
pub mod config;
mod dns;
pub mod experiment;
mod hidden_files;
pub mod history;
mod http_faults;
mod job_faults;
pub mod machine;
mod memo_policy;
pub mod observer;
pub mod oracle;
mod packet_text;
mod pool;
pub mod property_names;
pub mod round_trips;
mod runner;
pub mod scenario;
pub mod search;
mod seeds;
mod simulation;
pub mod suite;
mod suspicion;
mod syscall_log;
mod system;
pub mod tap;
pub mod time_skip;
pub mod workload;

pub use cluster::{Cluster, Mark, Parameters};
pub use runner::Runner;
pub use simulation::{
    Branch, Grace, Monitor, Roles, Run, Screen, Simulation, SimulationError, Wait, World,
    not_ready, unfinished_clients,
};
pub use suspicion::WarningSign;
