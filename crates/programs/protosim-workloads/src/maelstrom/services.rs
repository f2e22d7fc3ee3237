//! The services that nodes can build on: `lin-kv`, `seq-kv`, `lww-kv` and `lin-tso`. Each is as
//! weakly consistent as Maelstrom's own implementation.
//!
//! They are simulator code on one machine that never fails, and answer each message at once. The
//! three key-value stores are linearizable, sequentially consistent and last-write-wins. `lin-tso`
//! hands out increasing timestamps.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::machine::{Agent, Machine};
use protosim_engine::engine::Seed;
use protosim_kernel::Packet;
use serde_json::{Value, json};

use super::call::{KEY_DOES_NOT_EXIST, NOT_SUPPORTED, PRECONDITION_FAILED};
use super::message::{self, Message};
use super::options::Test;

/// The number of states of `seq-kv` that a request may see.
const STATES: u64 = 32;

/// The agent of the machine that has all services.
#[derive(Clone, Debug)]
pub(super) struct Services {
    test: Arc<Test>,
    state: State,
}

#[derive(Clone, Debug, Default)]
struct State {
    seed: u64,
    requests: u64,
    linearizable: Store,
    sequential: Store,
    /// The state of `seq-kv` that each node has last seen.
    seen: BTreeMap<String, u64>,
    /// The replicas of `lww-kv`. Maelstrom's manual lets them gossip, but its code never does.
    replicas: [Store; 2],
    timestamp: u64,
}

/// A key-value store with its recent past. Each change makes a new state.
#[derive(Clone, Debug, Default)]
struct Store {
    /// By the text of each key: its values, with the states in which they began.
    versions: BTreeMap<String, Vec<(u64, Value)>>,
    latest: u64,
}

impl Services {
    pub(super) fn new(test: &Arc<Test>) -> Self {
        Self { test: Arc::clone(test), state: State::default() }
    }
}

impl Agent for Services {
    fn reseed(&mut self, seed: Seed) {
        self.state.seed = seed.number();
    }

    fn on_packet(&mut self, machine: &mut Machine, packet: &Packet) -> bool {
        let Some(message) = Message::of(packet) else { return false };
        let request = Value::Object(message.fields());
        let mut reply = self.state.answer(&message.dest, &message.src, &request);
        reply["in_reply_to"] = request["msg_id"].clone();
        let sent = message::send(machine, &self.test, &message.dest, &message.src, &reply);
        sent.expect("the sender has checked the names");
        true
    }
}

impl State {
    fn answer(&mut self, service: &str, node: &str, request: &Value) -> Value {
        self.requests += 1;
        let dice = Seed::new(self.seed).derive("service", self.requests).number();
        let creates = request["create_if_not_exists"] == true;
        match service {
            "lin-kv" => self.linearizable.apply(request, creates),
            "lww-kv" => self.replicas[usize::from(dice % 2 == 1)].apply(request, false),
            "seq-kv" => {
                // A request that would change nothing may take place in the past.
                let store = &mut self.sequential;
                let seen = self.seen.entry(node.into()).or_default();
                let oldest = store.latest.saturating_sub(STATES - 1).max(*seen);
                *seen = oldest + dice % (store.latest - oldest + 1);
                if let (reply, None) = store.attempt(request, creates, *seen) {
                    return reply;
                }
                let reply = store.apply(request, creates);
                *seen = store.latest;
                reply
            }
            _ if request["type"] == "ts" => {
                self.timestamp += 1;
                json!({"type": "ts_ok", "ts": self.timestamp - 1})
            }
            _ => error(NOT_SUPPORTED, "this service has only `ts`"),
        }
    }
}

impl Store {
    /// The reply to a request in some state, and the new value of its key if that differs.
    fn attempt<'a>(
        &self,
        request: &'a Value,
        creates: bool,
        state: u64,
    ) -> (Value, Option<&'a Value>) {
        let versions = self.versions.get(&request["key"].to_string()).into_iter().flatten();
        let value = versions.rev().find(|(since, _)| *since <= state).map(|(_, value)| value);
        let change =
            |reply: &str, new| (json!({"type": reply}), (value != Some(new)).then_some(new));
        let reply = match (request["type"].as_str(), value) {
            (Some("read"), Some(value)) => json!({"type": "read_ok", "value": value}),
            (Some("write"), _) => return change("write_ok", &request["value"]),
            (Some("cas"), _) if value.map_or(creates, |value| *value == request["from"]) => {
                return change("cas_ok", &request["to"]);
            }
            (Some("cas"), Some(value)) => error(
                PRECONDITION_FAILED,
                &format!("current value {value} is not {}", request["from"]),
            ),
            (Some("read" | "cas"), None) => error(KEY_DOES_NOT_EXIST, "key does not exist"),
            _ => error(NOT_SUPPORTED, "this service has only `read`, `write` and `cas`"),
        };
        (reply, None)
    }

    /// Carries out a request in the latest state.
    fn apply(&mut self, request: &Value, creates: bool) -> Value {
        let (reply, new) = self.attempt(request, creates, self.latest);
        if let Some(new) = new {
            self.latest += 1;
            let versions = self.versions.entry(request["key"].to_string()).or_default();
            // The last of the old versions is still the value in the oldest visible state.
            let old = versions.partition_point(|(since, _)| since + STATES <= self.latest);
            versions.drain(..old.saturating_sub(1));
            versions.push((self.latest, new.clone()));
        }
        reply
    }
}

fn error(code: u64, text: &str) -> Value {
    json!({"type": "error", "code": code, "text": text})
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// What `n1` reads, again and again, after `n0` has written 1 to 50.
    fn reads(service: &str, seed: u64) -> Vec<u64> {
        let mut services = State { seed, ..State::default() };
        for value in 1..=50 {
            services.answer(service, "n0", &json!({"type": "write", "key": [1], "value": value}));
        }
        let read = json!({"type": "read", "key": [1]});
        (0..40).map(|_| services.answer(service, "n1", &read)["value"].as_u64().unwrap()).collect()
    }

    #[test]
    fn each_store_is_as_weak_as_its_name() {
        assert_eq!(reads("lin-kv", 0), [50; 40]);
        let sequential: Vec<_> = (0..300).map(|seed| reads("seq-kv", seed)).collect();
        assert!(sequential.iter().all(|reads| reads.is_sorted() && reads[39] == 50));
        assert!(
            sequential
                .iter()
                .map(|reads| reads[0])
                .collect::<BTreeSet<_>>()
                .into_iter()
                .eq(19..=50)
        );
        assert!(!reads("lww-kv", 0).is_sorted());
    }

    #[test]
    fn change_of_the_sequential_store_sees_the_latest_state() {
        for seed in 0..20 {
            let mut services = State { seed, ..State::default() };
            let mut create = |node: &str| {
                let cas =
                    json!({"type": "cas", "from": 0, "to": node, "create_if_not_exists": true});
                services.answer("seq-kv", node, &cas)
            };
            assert_eq!(create("n0")["type"], "cas_ok");
            assert_eq!(create("n1")["code"], 22);
        }
    }
}
