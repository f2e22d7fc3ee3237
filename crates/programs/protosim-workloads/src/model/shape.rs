//! The shape of the load in one run.
//!
//! An even load finds little. So each seed has its own hot keys, bursts and shares of operations,
//! as in swarm testing (Groce et al., 2012).
//!
//! Each client draws the same `Shape` from the seed, and asks it when to send its next request and
//! which one. The `Mix` is the test's list of possible operations. Times are nanoseconds.

use std::collections::BTreeMap;

use protosim_cluster::history::Operation;
use protosim_engine::engine::{Seed, Span, Stream};
use protosim_search::nemesis::pacing::{Duty, burst};

use super::mix::Mix;
use super::specification::{HotKeys, Turn};

/// The shortest limit for the pause within a burst, in nanoseconds.
const GAP_LEAST: u64 = 20_000;

/// The share of runs with several servers in which one client only reads.
const READER_PPM: u32 = 600_000;

/// The share of runs in which transactions meet on a few keys that soon retire, as in Jepsen.
const FEW_NEW_KEYS_PPM: u32 = 600_000;

/// The administrative load of runs that look for race conditions.
const MAINTENANCE: Duty = Duty::AmongRequests(400_000);

/// What all clients of a run agree on.
#[derive(Clone, Debug)]
pub(super) struct Shape {
    seed: Seed,
    /// Each function with its weight in this run.
    functions: Vec<(u32, &'static str)>,
    /// The administrative operations of this run.
    admin: Vec<Operation>,
    /// When the administrative operations happen: among the requests, or after bursts.
    duty: Duty,
    clients: u8,
    /// Whether the last client only reads. Writes wait for a majority, and would keep it from
    /// seeing what a server without one answers.
    has_reader: bool,
    keys: u64,
    /// This many neighboring keys are in use. They move on by `leap` after `stride` requests.
    hot: u64,
    stride: u64,
    leap: u64,
    /// The number of requests that a client sends in a row.
    burst: u32,
    /// Clients begin their bursts at multiples of this, so that their requests meet.
    round: u64,
    /// The longest pause within a burst, in nanoseconds.
    gap: u64,
}

impl Shape {
    pub(super) fn draw(seed: Seed, mix: &Mix, round: Span, maintenance: bool) -> Self {
        let servers = mix.config.names.servers;
        let clients = mix.config.load.requesting_clients;
        let burst = burst(seed, &mix.config);
        let stream = &mut seed.stream("load");
        let weigh = |function: &&'static str| (*stream.pick(&[1, 1, 3]), *function);
        let functions = mix.functions.iter().map(weigh).collect();

        let commands = mix.commands.iter().map(|command| Operation::admin("command", command));
        let scripts = mix.scripts.iter().map(|name| Operation::admin("script", name));
        let mut admin: Vec<_> = commands.chain(scripts).collect();
        stream.shuffle(&mut admin);
        admin.truncate(1 + stream.place(admin.len().max(1)));

        let keys = u64::from(mix.keys);
        let round = round.as_ns();
        // A cycle of transactions needs two keys, and new keys take other paths than old ones.
        let has_transactions = mix.functions.contains(&"txn");
        let (hot, stride, leap) = if has_transactions && stream.chance_ppm(FEW_NEW_KEYS_PPM) {
            let hot = stream.within(2, 3).min(keys);
            (hot, u64::from(clients) * u64::from(burst.clamp(2, 3)), hot)
        } else {
            (stream.magnitude(1, keys.min(15)), stream.magnitude(1, 63), 1)
        };
        Self {
            seed,
            functions,
            admin,
            duty: if maintenance { MAINTENANCE } else { Duty::draw(seed) },
            clients,
            has_reader: stream.chance_ppm(READER_PPM)
                && servers > 1
                && clients > 2
                && mix.functions.contains(&"read"),
            keys,
            hot,
            stride,
            leap,
            burst,
            round,
            gap: stream.magnitude(GAP_LEAST, (round / 200).max(GAP_LEAST)),
        }
    }

    /// When `client`, which is free at `now` and willing at `earliest`, begins request `number`.
    pub(super) fn begin(
        &self,
        stream: &mut Stream,
        client: u8,
        number: u32,
        now: u64,
        earliest: u64,
    ) -> u64 {
        let rests = self.round > 0 && number > 0 && number.is_multiple_of(self.burst);
        let free = if rests { (now + 1).next_multiple_of(self.round) } else { now };
        let calm = if self.ends_burst(client, number) { self.round / 4 } else { 0 };
        free.max(earliest) + calm + stream.within(1, self.gap)
    }

    /// Whether this request is the work of an operator after a burst.
    fn ends_burst(&self, client: u8, number: u32) -> bool {
        self.duty == Duty::AfterBursts
            && !self.admin.is_empty()
            && client == 0
            && (number + 1).is_multiple_of(self.burst.max(2))
    }

    /// The operation of `client` with this number. `known` has what it has seen of each key.
    pub(super) fn operation(
        &self,
        mix: &Mix,
        stream: &mut Stream,
        client: u8,
        number: u32,
        known: &BTreeMap<String, i64>,
    ) -> Operation {
        let is_admin = match self.duty {
            Duty::AmongRequests(ppm) => !self.admin.is_empty() && stream.chance_ppm(ppm),
            Duty::AfterBursts => self.ends_burst(client, number),
        };
        if is_admin {
            return stream.pick(&self.admin).clone();
        }

        let position = number * u32::from(self.clients) + u32::from(client);
        let first = u64::from(position) / self.stride * self.leap;
        let keys = HotKeys { first, count: self.hot, all: self.keys };
        let key = keys.draw(stream);
        let drawn = if mix.is_opaque() { "" } else { *stream.pick_weighted(&self.functions) };
        let is_reader = self.has_reader && client + 1 == self.clients;
        mix.model.draw(&mut Turn {
            seed: self.seed,
            client,
            number,
            stream,
            function: if is_reader { "read" } else { drawn },
            functions: &mix.functions,
            known: known.get(&key).copied(),
            key,
            unique: (i64::from(position) + 1) * 10,
            keys,
        })
    }
}
