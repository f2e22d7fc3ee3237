//! The shape of the load in one run.
//!
//! An even load finds little. So each seed has its own hot keys, bursts and shares of operations,
//! as in swarm testing (Groce et al., 2012).

use protosim_engine::engine::{Seed, Span, Stream};

use super::operation::{Key, Operation};
use super::project::{Function, Mix, Model, Project};

/// The numbers of requests that a client sends in a row.
const BURSTS: [u32; 5] = [1, 3, 3, 10, 30];

/// The shortest limit for the pause within a burst, in nanoseconds.
const GAP_LEAST: u64 = 20_000;

/// What all clients of a run agree on.
#[derive(Clone, Debug)]
pub(super) struct Shape {
    model: Model,
    functions: Vec<(u32, Function)>,
    /// What operators do in this run, and in how many of a million requests.
    chores: Vec<Operation>,
    chore_ppm: u32,
    keys: u64,
    /// This many neighboring keys are in use. They move on by one after `stride` requests.
    hot: u64,
    stride: u64,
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
    pub(super) fn draw(seed: Seed, mix: &Mix, burst: u32, round: Span) -> Self {
        let stream = &mut seed.stream("load");
        let weigh = |function: &Function| (*stream.pick(&[1, 1, 3]), *function);
        let functions = mix.functions.iter().map(weigh).collect();
        let commands = mix.commands.iter().cloned().map(Operation::Command);
        let mut chores: Vec<_> =
            commands.chain(mix.scripts.iter().cloned().map(Operation::Script)).collect();
        stream.shuffle(&mut chores);
        chores.truncate(1 + stream.place(chores.len().max(1)));
        let (keys, round) = (u64::from(mix.keys), round.as_ns());
        Self {
            model: mix.model,
            functions,
            chores,
            chore_ppm: *stream.pick(&[0, 30_000, 100_000, 250_000]),
            keys,
            hot: stream.magnitude(1, keys.min(15)),
            stride: stream.magnitude(1, 63),
            burst,
            round,
            gap: stream.magnitude(GAP_LEAST, (round / 200).max(GAP_LEAST)),
        }
    }

    /// When a client that is free at `now`, and willing at `earliest`, begins request `number`.
    pub(super) fn begin(&self, stream: &mut Stream, number: u32, now: u64, earliest: u64) -> u64 {
        let rests = self.round > 0 && number > 0 && number.is_multiple_of(self.burst);
        let free = if rests { (now + 1).next_multiple_of(self.round) } else { now };
        free.max(earliest) + stream.within(1, self.gap)
    }

    /// The operation with the number `place` among those of all clients. No other one has its
    /// values. A `cas` expects the value that `known` returns.
    pub(super) fn operation(
        &self,
        stream: &mut Stream,
        (client, place): (u8, u32),
        known: impl Fn(Key) -> Option<i64>,
    ) -> Operation {
        if !self.chores.is_empty() && stream.chance_ppm(self.chore_ppm) {
            return stream.pick(&self.chores).clone();
        }
        let (first, unique) = (u64::from(place) / self.stride, (i64::from(place) + 1) * 10);
        let hot_key = |stream: &mut Stream| {
            Key(((first + stream.below(self.hot)) % self.keys).to_le_bytes()[0])
        };
        let key = hot_key(stream);
        match (*stream.pick_weighted(&self.functions), self.model) {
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
                let values = unique..unique + stream.within(1, 4).cast_signed();
                let access = |value| (hot_key(stream), stream.chance_ppm(500_000).then_some(value));
                Operation::Transaction(values.map(access).collect())
            }
        }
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
                    (Shape::draw(seed, &mix, 1, Span::ZERO), &mut seed.stream("a"));
                let operation = shape.operation(stream, (1, place), |_| Some(5));
                assert_eq!(Operation::parse(&operation.to_string(), &mix), Some(operation));
            }
        }
    }
}
