//! The distinct requests that machines send to each other, so that faults can aim at each one.
//!
//! A *round trip* is a request and its reply on a TCP connection. Its name has the machine groups
//! of the caller and the server, and the request without its values: `worker -> db: COMMIT`. A
//! trigger waits for a name and not for a packet count, so it survives shrinking and other timing.
//!
//! `protosim-traffic` finds and names the exchanges, and `tracker` counts them.

mod provocation;
mod tracker;

use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::plan::{REPLY, REQUEST};
use protosim_engine::faults::{Selector, Step, Trigger};
use serde::{Deserialize, Serialize};

pub use self::provocation::Provocation;
pub(crate) use self::tracker::RoundTripTracker;
use crate::config::{Config, FaultMix};

/// The longest period of a timer whose round trips are looked for. It covers the minute of cron.
pub const TIMER_PERIOD_MAX: Span = Span::from_secs(62);

/// Separates the caller from the server in a name.
const ARROW: &str = " -> ";

/// Ends the text of a reply without data, such as that to a poll of an empty queue.
const EMPTY: &str = " (empty)";

/// The round trips of a cluster without faults, in the order of their first occurrence.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RoundTrips {
    /// The round trips during the boot.
    pub at_startup: Vec<RoundTrip>,
    /// The round trips during a short run.
    pub under_load: Vec<RoundTrip>,
    /// The additional round trips of a run with a first fault. Only background jobs have any.
    pub provoked: Vec<(Provocation, RoundTrip)>,
}

/// What is known about all requests with one name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RoundTrip {
    /// The text of the round trip's `Request` event.
    pub name: String,
    /// The machines that have sent the request. They belong to one group.
    pub callers: NodeSet,
    /// The machines that have received the request. They belong to one group.
    pub servers: NodeSet,
    /// False if the request certainly changes nothing by itself, like a statement within a
    /// transaction.
    pub may_have_effect: bool,
    /// When the request first occurred.
    pub first_at: Time,
    /// When the request last occurred.
    pub last_at: Time,
    /// The shortest time from a request to the moment at which its reply has left.
    pub latency: Option<Span>,
    /// The number of replies with data.
    pub replies: u32,
    /// The number of replies without.
    pub empty_replies: u32,
    /// The longest timeout with which a caller has waited for the reply, if it had any.
    pub timeout: Option<Span>,
}

impl RoundTrip {
    /// The text of the `Reply` event that is most worth a fault. `None` if it has had no reply.
    pub fn reply_text(&self) -> Option<String> {
        if self.replies > 0 {
            return Some(self.name.clone());
        }
        (self.empty_replies > 0).then(|| format!("{}{EMPTY}", self.name))
    }

    /// Whether the request is an SQL statement that changes a schema, or the commit of one.
    pub fn changes_schema(&self) -> bool {
        let (_, request) = self.name.split_once(": ").unwrap_or_default();
        let statement = request.trim_start_matches("COMMIT after ").to_ascii_uppercase();
        ["ALTER ", "CREATE ", "DROP "].iter().any(|verb| statement.starts_with(verb))
    }

    /// Whether the round trip seems to poll for work: only some of its replies have data.
    pub const fn is_poll(&self) -> bool {
        self.replies > 0 && self.empty_replies > 0
    }
}

/// The name of the round trip at which a step begins or ends, if there is one.
pub fn awaited_by<A>(step: &Step<A>) -> Option<&str> {
    let mut triggers = step.on.iter().chain(step.lasts.trigger());
    let trigger = triggers.find(|on| matches!(on.kind.as_deref(), Some(REQUEST | REPLY)))?;
    Some(trigger.text.as_deref().unwrap_or_default().trim_end_matches(EMPTY))
}

/// Why a step can never meet the round trip that it waits for, if that is certain.
pub(crate) fn invalid_trigger<A>(config: &Config, step: &Step<A>) -> Option<String> {
    let name = awaited_by(step)?;
    let message = if config.faults.mix != FaultMix::Application {
        "only applications have round trips: set `mix = \"application\"` in `[faults]`"
    } else if groups(config, name).is_none() {
        "`text` must name a round trip, such as `web -> db: BEGIN`: `sweep -v` lists them"
    } else {
        return None;
    };
    Some(message.to_owned())
}

/// The machines that `subject` or `peer` can stand for, if the trigger `on` names a round trip.
pub(crate) fn party(config: &Config, on: &Trigger, selector: &Selector) -> Option<NodeSet> {
    let [callers, servers] = groups(config, on.text.as_deref()?)?;
    match (on.kind.as_deref()?, selector.word()) {
        (REQUEST, "subject") | (REPLY, "peer") => Some(callers),
        (REQUEST, "peer") | (REPLY, "subject") => Some(servers),
        _ => None,
    }
}

/// The possible callers and servers of a round trip. `None` if its name lacks either.
fn groups(config: &Config, name: &str) -> Option<[NodeSet; 2]> {
    let (groups, _) = name.split_once(": ")?;
    let (caller, server) = groups.split_once(ARROW)?;
    let members = |group: &str| {
        let all = NodeIndex::first(config.names.servers + config.names.clients);
        let own: NodeSet =
            all.filter(|node| config.machines[node.index()].group == group).collect();
        (!own.is_empty()).then_some(own)
    };
    Some([members(caller)?, members(server)?])
}
