//! Runs nodes that speak the protocol of [Maelstrom](https://github.com/jepsen-io/maelstrom).
//!
//! Each node is a program on a machine of its own. Maelstrom's clients and services are part of the
//! simulator, on machines without programs. A message travels as one datagram, so it has all faults
//! of packets. `docs/maelstrom.md` says where the result differs from Maelstrom's.
//!
//! | module | role |
//! |---|---|
//! | `options`, `topology` | the command line, and what it tells the nodes |
//! | `message`, `peer` | messages, and who takes them on each machine |
//! | `relay`, `services`, `client` | the three kinds of peers |
//! | `call`, `generator`, `finals` | requests and replies, during the faults and after them |
//! | `nemesis` | scenarios |
//! | `history`, `statistics` | the verdict, and the cost |

mod call;
mod client;
mod finals;
mod generator;
mod history;
mod message;
mod nemesis;
mod options;
mod peer;
mod relay;
mod services;
mod statistics;
mod topology;

pub(super) use self::call::{Call, Reply};
pub(super) use self::finals::Finals;
pub(super) use self::history::{guarantee, judge};
pub(super) use self::message::{is_message, text};
pub(super) use self::nemesis::{place_clients, scenario, validate};
pub(crate) use self::options::{Invocation, Test};
pub(super) use self::peer::Peer;
pub(super) use self::statistics::record;
pub(crate) use self::statistics::statistics;

/// The kind of the machines that run the program, and the word for all of them.
pub(super) const NODE: &str = "node";
pub(super) const NODES: &str = "nodes";

/// The name of the machine that has all services.
pub(super) const SERVICES: &str = "services";

/// The test of this process.
fn test() -> &'static Test {
    super::Project::get().maelstrom().expect("only `protosim maelstrom` gets here")
}
