//! Compares every engine with brute force on random small histories.
//!
//! `LINEARIZABILITY_HISTORIES=200000 cargo test --release -p linearizability tests::` runs more of
//! them.

mod brute_force;
mod budgets;
mod explanations;
pub(crate) mod histories;
mod symptoms;
mod unknown_initial;

use crate::check::check_by;
use crate::part::Engine;
use crate::{
    Budget, CasRegister, Completion, Evidence, History, KeyValue, KeyValueCall, KeyValueInput,
    KeyValueOutput, Lock, LockInput, Model, Operation, Options, Queue, QueueInput, Recorder,
    Register, Set, SetInput, SetOutput, Stack, StackInput, Symbols, Verdict, Violation, check,
    explain, verify,
};
use brute_force::{contradict, is_linearizable};
use histories::Draw;

/// Relaxes all operations except `kept`: their outputs and returns are removed.
fn relax<M: Model>(
    history: &History<M::Input, M::Output>,
    kept: &[usize],
) -> History<M::Input, M::Output> {
    let relaxed: Vec<Operation<M::Input, M::Output>> = history
        .operations()
        .iter()
        .enumerate()
        .map(|(index, operation)| {
            let mut operation = operation.clone();
            // Each one gets its own process, because a crashed process sends no further calls.
            operation.process = index as u64;
            if !kept.contains(&index) {
                operation.completion = None;
            }
            operation
        })
        .collect();
    History::from_operations(relaxed).unwrap()
}

/// Checks all guarantees of a violation.
fn assert_violation<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    violation: &Violation,
) {
    let [culprit] = violation.culprits[..] else { panic!("{violation:?}") };
    // The longest partial order explains everything that returned before the culprit.
    let key = model.key(&history.operations()[culprit].input);
    let rank = |index: usize| {
        let operation = &history.operations()[index];
        (operation.returned(), operation.call, index)
    };
    let before = |index: &usize| {
        model.key(&history.operations()[*index].input) == key && rank(*index) < rank(culprit)
    };
    let returned: Vec<usize> = (0..history.len()).filter(before).collect();
    verify(model, &relax::<M>(history, &returned), violation.longest.iter().copied()).unwrap();
    let mut through = returned;
    through.push(culprit);
    assert!(!is_linearizable(model, &relax::<M>(history, &through)));
}

/// Checks all guarantees of evidence.
fn assert_evidence<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    evidence: &Evidence,
) {
    assert!(evidence.is_sufficient, "{evidence:?} {history:?}");
    assert!(evidence.operations.contains(&evidence.unplaced));
    assert!(
        contradict(model, history, &evidence.operations),
        "{evidence:?} does not suffice: {history:?}"
    );
    assert!(!evidence.reason.is_empty());
}

fn assert_agreement<M: Model + Sync>(model: &M, history: &History<M::Input, M::Output>) -> bool
where
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let expected = is_linearizable(model, history);
    for engine in Engine::ALL {
        match check_by(engine, model, history, &Options::default()) {
            Verdict::Linearizable(witness) => {
                assert!(expected, "{engine:?} finds an order that does not exist: {history:#?}");
                assert!(verify(model, history, witness.order()).is_ok());
            }
            Verdict::NotLinearizable(violation) => {
                assert!(!expected, "{engine:?} misses an existing order: {history:#?}");
                if engine == Engine::Auto {
                    assert_violation(model, history, &violation);
                    let evidence = explain(model, history, &violation, &Budget::default());
                    assert_evidence(model, history, &evidence);
                }
            }
            Verdict::Unknown(exhausted) => panic!("{exhausted}"),
        }
    }
    expected
}

/// Runs many histories. Both verdicts must be frequent.
fn run(mut agree: impl FnMut(&mut Draw) -> bool, name: &str) {
    let mut draw = Draw::new(name);
    let linearizable = (0..histories::count()).filter(|_| agree(&mut draw)).count();
    let share = linearizable * 100 / histories::count();
    assert!((10..=90).contains(&share), "{share} % are linearizable: too few of one kind");
}

#[test]
fn register() {
    let agree = |draw: &mut Draw| assert_agreement(&Register { initial: 0 }, &draw.register());
    run(agree, "register");
}

#[test]
fn cas_register() {
    let agree =
        |draw: &mut Draw| assert_agreement(&CasRegister { initial: 0 }, &draw.cas_register());
    run(agree, "cas register");
}

#[test]
fn key_value() {
    let agree = |draw: &mut Draw| {
        let (symbols, history) = draw.key_value();
        assert_agreement(&KeyValue::new(symbols), &history)
    };
    run(agree, "key-value");
}

#[test]
fn queue() {
    let agree = |draw: &mut Draw| assert_agreement(&Queue::default(), &draw.queue());
    run(agree, "queue");
}

#[test]
fn stack() {
    run(|draw| assert_agreement(&Stack::default(), &draw.stack()), "stack");
    let idle = (StackInput::Pop, None);
    run(|draw| assert_long(&Stack::default(), &draw.stack(), &idle), "long stack");
}

/// Compares the engines for long parts with brute force. The history is long because of operations
/// before it that never change the state. Brute force can leave them out.
fn assert_long<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    (input, output): &(M::Input, M::Output),
) -> bool {
    let expected = is_linearizable(model, history);
    let mut operations = history.operations().to_vec();
    for id in (0..).skip(history.len()).take(60) {
        // Eight of them are concurrent, because there are faster engines for sequential parts.
        let call = -1_000 + id.max(8 + history.len() as u64).cast_signed();
        let completion = Some(Completion { at: call, output: output.clone() });
        operations.push(Operation { id, process: id, call, input: input.clone(), completion });
    }
    let long = History::from_operations(operations).unwrap();
    match check(model, &long, &Budget::default()) {
        Verdict::Linearizable(_) => assert!(expected, "there is no order: {history:#?}"),
        Verdict::NotLinearizable(mut violation) => {
            assert!(!expected, "there is an order: {history:#?}");
            let evidence = explain(model, &long, &violation, &Budget::default());
            assert_evidence(model, history, &evidence);
            violation.longest.retain(|&index| index < history.len());
            assert_violation(model, history, &violation);
        }
        Verdict::Unknown(exhausted) => panic!("{exhausted}"),
    }
    expected
}

#[test]
fn long_queue() {
    let idle = (QueueInput::Dequeue, None);
    run(|draw| assert_long(&Queue::default(), &draw.queue(), &idle), "long queue");
}

/// The engine for queues finds the wrong order of the last two values. The first dequeue is already
/// impossible.
#[test]
fn later_contradiction_does_not_explain_an_earlier_one() {
    use QueueInput::{Dequeue, Enqueue};
    let mut recorder = Recorder::new();
    for (time, (input, output)) in (0..).step_by(2).zip([
        (Enqueue(1), None),
        (Enqueue(4), None),
        (Enqueue(1), None),
        (Dequeue, Some(4)),
        (Enqueue(2), None),
        (Enqueue(3), None),
        (Dequeue, Some(3)),
        (Dequeue, Some(2)),
    ]) {
        recorder.invoke(0, time, input).unwrap();
        recorder.complete(0, time + 1, output).unwrap();
    }
    assert!(!assert_long(&Queue::default(), &recorder.finish(), &(Dequeue, None)));
}

#[test_kind::slow]
fn long_set() {
    let idle = (SetInput::Contains(0), SetOutput::Is(false));
    run(|draw| assert_long(&Set::new(), &draw.set(true), &idle), "long set");
    run(|draw| assert_long(&Set::without_reads(), &draw.set(false), &idle), "long elements");
}

/// A process calls its next operation when the last one returns. That never causes a false
/// violation, and often a true one.
#[test]
fn touching_operations_of_a_process_are_in_order() {
    let (mut draw, model) = (Draw::new("touching"), Register { initial: 0 });
    let (mut found, mut all) = (0, 0);
    for _ in 0..histories::count() {
        let history = draw.touching();
        let is_ordered = is_linearizable(&model, &history);
        let every: Vec<usize> = (0..history.len()).collect();
        // Here each operation has its own process.
        let is_possible = is_linearizable(&model, &relax::<Register<u64>>(&history, &every));
        all += usize::from(is_possible && !is_ordered);
        for engine in Engine::ALL {
            match check_by(engine, &model, &history, &Options::default()) {
                Verdict::Linearizable(_) => assert!(is_possible, "{engine:?} {history:#?}"),
                Verdict::NotLinearizable(_) => {
                    assert!(!is_ordered, "{engine:?} {history:#?}");
                    found += usize::from(is_possible && engine == Engine::Auto);
                }
                Verdict::Unknown(exhausted) => panic!("{exhausted}"),
            }
        }
    }
    assert!(found * 2 > all && all * 20 > histories::count(), "{found} of {all} violations");
}

#[test]
fn lock() {
    let agree = |draw: &mut Draw| assert_agreement(&Lock::default(), &draw.lock(3));
    run(agree, "lock");
    // Different names must not matter, so the same history with one name has the same verdict.
    let agree = |draw: &mut Draw| {
        let history = draw.lock(1);
        let mut operations = history.operations().to_vec();
        for operation in &mut operations {
            let (LockInput::Acquire(name) | LockInput::Release(name)) = &mut operation.input;
            *name = operation.id;
        }
        let renamed = History::from_operations(operations).unwrap();
        let agreed = assert_agreement(&Lock::without_holders(), &renamed);
        assert_eq!(agreed, is_linearizable(&Lock::default(), &history));
        agreed
    };
    run(agree, "lock without holders");
}

#[test]
fn set() {
    let agree = |draw: &mut Draw| assert_agreement(&Set::new(), &draw.set(true));
    run(agree, "set");
    let agree = |draw: &mut Draw| {
        let history = draw.set(false);
        let agreed = assert_agreement(&Set::without_reads(), &history);
        assert_eq!(agreed, is_linearizable(&Set::new(), &history));
        agreed
    };
    run(agree, "elements");
}

#[test]
fn nondeterministic_counter() {
    let agree =
        |draw: &mut Draw| assert_agreement(&histories::SloppyCounter, &draw.sloppy_counter());
    run(agree, "nondeterministic counter");
}

/// Two gets contradict each other about one append. If the second get is relaxed, the append may
/// follow the swap. Then the value of the swap matters, although no other operation read it.
#[test]
fn relaxing_a_read_can_make_another_write_relevant() {
    let mut symbols = Symbols::new();
    let [k, _, one, _, two, both] =
        ["k", "l", "2;", "3;", "1;", "2;1;"].map(|text| symbols.intern(text.as_bytes()));
    let get = |value| (KeyValueCall::Get, KeyValueOutput::Value(value));
    let cas = |expected, new| (KeyValueCall::Cas { expected, new }, KeyValueOutput::Swapped);
    let asked = [
        (8, 11, get(both)),
        (15, 23, get(both)),
        (-3, 7, cas(None, one)),
        (24, 31, get(one)),
        (21, 21, cas(Some(both), one)),
        (11, 11, (KeyValueCall::Append(two), KeyValueOutput::Done)),
        (2, 12, get(one)),
        (11, 23, get(two)),
    ];
    let operations = (0..).zip(asked).map(|(id, (call, at, (asked, output)))| Operation {
        id,
        process: id,
        call,
        input: KeyValueInput { key: k, call: asked },
        completion: Some(Completion { at, output }),
    });
    let history = History::from_operations(operations.collect()).unwrap();
    assert!(!assert_agreement(&KeyValue::new(symbols), &history));
}

/// Appends to a list, and returns its length. Each order of operations has a state of its own.
struct Tickets;

impl Model for Tickets {
    type State = Vec<u64>;
    type Input = u64;
    type Output = usize;
    type Key = ();

    fn key(&self, _: &u64) {}

    fn initial(&self, (): &()) -> Vec<u64> {
        Vec::new()
    }

    fn step(&self, list: &Vec<u64>, item: &u64, length: Option<&usize>, next: &mut Vec<Vec<u64>>) {
        if length.is_none_or(|length| *length == list.len() + 1) {
            next.push([list, &[*item][..]].concat());
        }
    }
}

#[test]
fn plain_search_leaves_its_memory_to_the_other_searches() {
    // One of twelve pending operations has happened. The plain search begins with all of them.
    let operation = |id: u64| {
        let completion = (id == 12).then_some(Completion { at: 20, output: 2 });
        Operation { id, process: id, call: id.cast_signed(), input: id, completion }
    };
    let history = History::from_operations((0..=12).map(operation).collect()).unwrap();
    let verdict = check(&Tickets, &history, &Budget { steps: 1 << 20, bytes: 1 << 20, stop: None });
    assert!(matches!(verdict, Verdict::Linearizable(_)), "{verdict:?}");
}
