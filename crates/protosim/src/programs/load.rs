//! The shape of the load in one run.
//!
//! An even load finds little. So each seed has its own hot keys, bursts and shares of operations,
//! as in swarm testing (Groce et al., 2012).

use protosim_engine::engine::{Seed, Span, Stream};

use super::operation::{Key, Operation};
use super::project::{Function, Mix, Model, Project};

/// The numbers of requests that a client sends in a row.
const BURSTS: [u32; 5] = [1, 3, 3, 10, 30];

/// Most anomalies need two accesses in each transaction, and long ones mostly abort.
const TRANSACTION_LENGTHS: [i64; 8] = [1, 1, 2, 2, 2, 2, 3, 4];

/// The shortest limit for the pause within a burst, in nanoseconds.
const GAP_LEAST: u64 = 20_000;

/// The share of runs with several servers in which one client only reads.
const READER_PPM: u32 = 600_000;

/// The share of runs in which transactions meet on a few keys that soon retire, as in Jepsen.
const FEW_NEW_KEYS_PPM: u32 = 600_000;

/// When operators work in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    /// In this many of a million requests.
    AmongRequests(u32),
    /// When a burst is over, so that no later request covers up what they have done.
    AfterBursts,
}

impl Duty {
    pub(super) fn draw(seed: Seed) -> Self {
        let among = [(2, 0), (1, 30_000), (2, 100_000), (2, 250_000), (1, 500_000)];
        let mut duties = among.map(|(weight, ppm)| (weight, Self::AmongRequests(ppm))).to_vec();
        duties.push((3, Self::AfterBursts));
        *seed.stream("duty").pick_weighted(&duties)
    }

    /// Whether a fault that waits for a command is likely to see one.
    pub(super) const fn is_frequent(self) -> bool {
        !matches!(self, Self::AmongRequests(..100_000))
    }
}

/// What all clients of a run agree on.
#[derive(Clone, Debug)]
pub(super) struct Shape {
    model: Model,
    functions: Vec<(u32, Function)>,
    /// What operators do in this run.
    chores: Vec<Operation>,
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
    burst: u32,
    /// Clients begin their bursts at multiples of this, so that their requests meet.
    round: u64,
    gap: u64,
}

/// How many requests a client sends in a row in the runs of `seed`. The longest runs have at least
/// four bursts.
pub(super) fn burst(seed: Seed, project: &Project) -> u32 {
    let most = project.workload.requests / u32::from(project.clients().max(1)) / 4;
    most.clamp(1, *seed.stream("burst").pick(&BURSTS))
}

impl Shape {
    pub(super) fn draw(
        seed: Seed,
        mix: &Mix,
        (servers, clients): (u8, u8),
        burst: u32,
        round: Span,
    ) -> Self {
        let stream = &mut seed.stream("load");
        let weigh = |function: &Function| (*stream.pick(&[1, 1, 3]), *function);
        let functions = mix.functions.iter().map(weigh).collect();
        let commands = mix.commands.iter().cloned().map(Operation::Command);
        let mut chores: Vec<_> =
            commands.chain(mix.scripts.iter().cloned().map(Operation::Script)).collect();
        stream.shuffle(&mut chores);
        chores.truncate(1 + stream.place(chores.len().max(1)));
        let (keys, round) = (u64::from(mix.keys), round.as_ns());
        // A cycle of transactions needs two keys, and new keys take other paths than old ones.
        let is_list = matches!(mix.model, Model::ListAppend(_));
        let (hot, stride, leap) = if is_list && stream.chance_ppm(FEW_NEW_KEYS_PPM) {
            let hot = stream.within(2, 3).min(keys);
            (hot, u64::from(clients) * u64::from(burst.clamp(2, 3)), hot)
        } else {
            (stream.magnitude(1, keys.min(15)), stream.magnitude(1, 63), 1)
        };
        Self {
            model: mix.model,
            functions,
            chores,
            duty: Duty::draw(seed),
            clients,
            has_reader: stream.chance_ppm(READER_PPM)
                && servers > 1
                && clients > 2
                && mix.functions.contains(&Function::Read),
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
        (client, number): (u8, u32),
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
            && !self.chores.is_empty()
            && client == 0
            && (number + 1).is_multiple_of(self.burst.max(2))
    }

    /// The operation of `client` with this number. No other one has its values. A `cas` expects the
    /// value that `known` returns.
    pub(super) fn operation(
        &self,
        stream: &mut Stream,
        (client, number): (u8, u32),
        known: impl Fn(Key) -> Option<i64>,
    ) -> Operation {
        let is_chore = match self.duty {
            Duty::AmongRequests(ppm) => !self.chores.is_empty() && stream.chance_ppm(ppm),
            Duty::AfterBursts => self.ends_burst(client, number),
        };
        if is_chore {
            return stream.pick(&self.chores).clone();
        }
        let place = number * u32::from(self.clients) + u32::from(client);
        let (first, unique) =
            (u64::from(place) / self.stride * self.leap, (i64::from(place) + 1) * 10);
        let hot_key = |stream: &mut Stream| {
            Key(((first + stream.below(self.hot)) % self.keys).to_le_bytes()[0])
        };
        let key = hot_key(stream);
        let mut function = *stream.pick_weighted(&self.functions);
        let is_blind = function == Function::Cas && known(key).is_none();
        if self.has_reader && client + 1 == self.clients {
            function = Function::Read;
        } else if is_blind && self.has(Function::Write) && stream.below(4) > 0 {
            // It would hardly ever swap. Some remain, because a missing key is a case of its own.
            function = Function::Write;
        }
        match (function, self.model) {
            (Function::Read, Model::Register) => Operation::Read(key),
            (Function::Read, _) => Operation::ReadAll,
            (Function::Write, _) => Operation::Write(key, unique),
            (Function::Cas, _) => Operation::Cas { key, from: known(key).unwrap_or(0), to: unique },
            (Function::Delete, _) => Operation::Delete(key),
            (Function::Watch, _) => Operation::Watch(stream.magnitude(1, 15).cast_signed()),
            (Function::Add, Model::Counter) => Operation::Add(stream.within(1, 9).cast_signed()),
            (Function::Add, _) => Operation::Add(unique),
            (Function::Acquire, _) => Operation::Acquire(client.into()),
            (Function::Release, _) => Operation::Release(client.into()),
            (Function::Txn, _) => {
                let values = unique..unique + *stream.pick(&TRANSACTION_LENGTHS);
                let access = |value| (hot_key(stream), stream.chance_ppm(500_000).then_some(value));
                Operation::Transaction(values.map(access).collect())
            }
        }
    }

    fn has(&self, function: Function) -> bool {
        self.functions.iter().any(|(_, it)| *it == function)
    }
}

#[cfg(test)]
mod tests {
    use linearizability::transactions::Level;

    use super::*;

    #[test]
    fn drawn_operations_are_read_back_from_their_text() {
        use Function::{Acquire, Add, Cas, Delete, Read, Release, Txn, Watch, Write};
        for (model, functions) in [
            (Model::Register, vec![Read, Write, Cas]),
            (Model::Set, vec![Read, Add]),
            (Model::Counter, vec![Read, Add]),
            (Model::Lock, vec![Acquire, Release]),
            (Model::Watch, vec![Write, Delete, Watch]),
            (Model::ListAppend(Level::Serializable), vec![Txn]),
        ] {
            let (commands, scripts) = (vec!["VACUUM a, b".to_owned()], vec!["backup".to_owned()]);
            let (sizes, durability) = (Vec::new(), None);
            let mix = Mix { model, functions, keys: 3, sizes, commands, scripts, durability };
            for place in 0..200 {
                let seed = Seed::new(place.into());
                let (shape, stream) =
                    (Shape::draw(seed, &mix, (3, 3), 1, Span::ZERO), &mut seed.stream("a"));
                let operation = shape.operation(stream, (0, place), |_| Some(5));
                assert_eq!(Operation::parse(&operation.to_string(), &mix), Some(operation));
            }
        }
    }
}
