//! Runs nodes that speak the protocol of [Maelstrom](https://github.com/jepsen-io/maelstrom).
//!
//! Each node is a program on a machine of its own. Maelstrom's clients and services are agents on
//! machines without programs. A message travels as one datagram, so it has all faults of packets.
//! `docs/reference/compatible-tools.md` says where the result differs from Maelstrom's.
//!
//! | module | role |
//! |---|---|
//! | `options`, `topology` | the command line, and what it tells the nodes |
//! | `message`, `call` | messages, and the requests and replies among them |
//! | `generator`, `finals` | the requests during the faults, and those after them |
//! | `relay`, `services`, `client` | the agents of the three kinds of machines |
//! | `nemesis` | scenarios |
//! | `oracle`, `statistics` | the verdict, and the cost |
//! | `cluster` | the machines, and the workload that joins all of these |

mod call;
mod client;
mod cluster;
mod finals;
mod generator;
mod message;
mod nemesis;
mod options;
mod oracle;
mod relay;
mod services;
mod statistics;
mod topology;

pub use self::cluster::Maelstrom;
pub use self::options::{Invocation, Test};
