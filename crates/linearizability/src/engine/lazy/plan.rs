//! The constant data of a search: levels, slots, and the readers and writers of each value.

use super::NONE;
use crate::RegisterStep;
use crate::engine::problem::Problem;
use crate::engine::space::Space;

/// The known behaviour of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The operation changes nothing. The register must have this value.
    Read(Option<u32>),
    /// The operation writes this value unconditionally.
    Write(u32),
    /// The operation replaces the first value by the second, different one.
    Swap(u32, u32),
    /// Only the transition table knows the operation's behaviour.
    Other,
}

/// An operation in the search. Items are numbered by time of call.
#[derive(Debug, Clone, Copy)]
pub(super) struct Item {
    /// The operation's position in the problem.
    pub(super) operation: u32,
    pub(super) class: u32,
    pub(super) kind: Kind,
    /// The operation's bit. The bits of open operations are reused after their returns. Pending
    /// operations have their own bits.
    pub(super) bit: u32,
    /// The level of the operation's return. `NONE` for a pending operation.
    pub(super) level: u32,
}

/// One return.
#[derive(Debug, Clone, Copy)]
pub(super) struct Level {
    /// The operation that returns.
    pub(super) item: u32,
    /// The number of items that are called before this return.
    pub(super) called: u32,
}

/// The plan of a search.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) items: Vec<Item>,
    pub(super) levels: Vec<Level>,
    /// The number of words for open operations, and for pending ones.
    pub(super) open_words: usize,
    pub(super) pending_words: usize,
    /// For each value of a register: the number after its last required reader, and the number
    /// after its last writer.
    pub(super) last_observer: Vec<u32>,
    pub(super) last_writer: Vec<u32>,
    /// The pending writers of each value, by call.
    pub(super) pending_writers: Vec<Vec<u32>>,
    /// Whether a pending swap expects this value.
    pub(super) pending_swap: Vec<bool>,
    /// Whether a result only excludes a value, so that any write may help.
    pub(super) evasive: bool,
}

impl Plan {
    pub(super) fn new<S: Space>(problem: &Problem, space: &S) -> Self {
        let kinds: Vec<Kind> =
            (0..problem.len()).map(|operation| kind(space, space.class(operation))).collect();
        let mut plan = Self {
            items: Vec::with_capacity(problem.len()),
            levels: Vec::with_capacity(problem.required),
            open_words: 0,
            pending_words: 0,
            last_observer: Vec::new(),
            last_writer: Vec::new(),
            pending_writers: Vec::new(),
            pending_swap: Vec::new(),
            evasive: (0..problem.len()).any(|operation| {
                let step = space.register(space.class(operation));
                !problem.pending[operation] && matches!(step, Some(RegisterStep::ReadNot(_)))
            }),
        };
        let useful = plan.useful_values(problem, &kinds);
        let keep = |operation: usize| {
            !problem.pending[operation]
                || match kinds[operation] {
                    Kind::Read(_) => false,
                    Kind::Write(to) | Kind::Swap(_, to) => useful[to as usize],
                    Kind::Other => true,
                }
        };
        plan.lay_out(problem, &kinds, keep, space);
        plan.index_values(useful.len());
        plan
    }

    /// The values that matter: those that completed operations read, or that a pending swap needs
    /// for such a value.
    fn useful_values(&self, problem: &Problem, kinds: &[Kind]) -> Vec<bool> {
        let count = kinds.iter().map(|kind| match *kind {
            Kind::Read(value) => value.map_or(0, |value| value + 1),
            Kind::Write(value) => value + 1,
            Kind::Swap(from, to) => from.max(to) + 1,
            Kind::Other => 0,
        });
        let count = count.max().unwrap_or(0) as usize;
        let mut useful = vec![self.evasive; count];
        for (kind, pending) in kinds.iter().zip(&problem.pending) {
            match *kind {
                Kind::Read(Some(value)) | Kind::Swap(value, _) if !pending => {
                    useful[value as usize] = true;
                }
                Kind::Read(_) | Kind::Swap(..) | Kind::Write(_) | Kind::Other => {}
            }
        }
        let mut swaps: Vec<(u32, u32)> = Vec::new();
        for (kind, pending) in kinds.iter().zip(&problem.pending) {
            if let (Kind::Swap(from, to), true) = (*kind, *pending) {
                swaps.push((to, from));
            }
        }
        swaps.sort_unstable();
        let mut waiting: Vec<u32> =
            (0_u32..).zip(&useful).filter(|pair| *pair.1).map(|pair| pair.0).collect();
        while let Some(value) = waiting.pop() {
            let start = swaps.partition_point(|swap| swap.0 < value);
            for &(_, from) in swaps[start..].iter().take_while(|swap| swap.0 == value) {
                if !std::mem::replace(&mut useful[from as usize], true) {
                    waiting.push(from);
                }
            }
        }
        useful
    }

    fn lay_out<S: Space>(
        &mut self,
        problem: &Problem,
        kinds: &[Kind],
        keep: impl Fn(usize) -> bool,
        space: &S,
    ) {
        let mut item_of = vec![NONE; problem.len()];
        let mut free: Vec<u32> = Vec::new();
        let (mut open_bits, mut pending_bits) = (0_u32, 0_u32);
        for event in &problem.events {
            let index = event.operation();
            let called = u32::try_from(self.items.len()).expect("a history is indexed in 31 bits");
            if event.is_return() {
                let item = item_of[index];
                let level =
                    u32::try_from(self.levels.len()).expect("a history is indexed in 31 bits");
                self.items[item as usize].level = level;
                free.push(self.items[item as usize].bit);
                self.levels.push(Level { item, called });
                continue;
            }
            if !keep(index) {
                continue;
            }
            let next = |bits: &mut u32| {
                *bits += 1;
                *bits - 1
            };
            let bit = match problem.pending[index] {
                true => next(&mut pending_bits),
                false => free.pop().unwrap_or_else(|| next(&mut open_bits)),
            };
            item_of[index] = called;
            let operation = u32::try_from(index).expect("a history is indexed in 31 bits");
            let (class, kind) = (space.class(index), kinds[index]);
            self.items.push(Item { operation, class, kind, bit, level: NONE });
        }
        self.open_words = open_bits.div_ceil(64) as usize;
        self.pending_words = pending_bits.div_ceil(64) as usize;
    }

    fn index_values(&mut self, count: usize) {
        self.last_observer = vec![0; count];
        self.last_writer = vec![0; count];
        self.pending_writers = vec![Vec::new(); count];
        self.pending_swap = vec![false; count];
        for (number, item) in (0_u32..).zip(&self.items) {
            let pending = item.level == NONE;
            let (seen, written) = match item.kind {
                Kind::Read(value) => (value, None),
                Kind::Write(value) => (None, Some(value)),
                Kind::Swap(from, to) => (Some(from), Some(to)),
                Kind::Other => (None, None),
            };
            if let Some(value) = seen {
                match pending {
                    true => self.pending_swap[value as usize] = true,
                    false => self.last_observer[value as usize] = number + 1,
                }
            }
            if let Some(value) = written {
                self.last_writer[value as usize] = number + 1;
                if pending {
                    self.pending_writers[value as usize].push(number);
                }
            }
        }
    }

    /// The memory in bytes, without the parts that are linear in the history.
    pub(super) fn values(&self) -> usize {
        self.last_observer.len()
    }
}

fn kind<S: Space>(space: &S, class: u32) -> Kind {
    match space.register(class) {
        Some(RegisterStep::Nothing | RegisterStep::ReadNot(_)) => Kind::Read(None),
        Some(RegisterStep::Read(value)) => Kind::Read(Some(value)),
        Some(RegisterStep::Write(value)) => Kind::Write(value),
        Some(RegisterStep::Swap { from, to }) if from == to => Kind::Read(Some(from)),
        Some(RegisterStep::Swap { from, to }) => Kind::Swap(from, to),
        None if space.is_read(class) => Kind::Read(None),
        None => Kind::Other,
    }
}
