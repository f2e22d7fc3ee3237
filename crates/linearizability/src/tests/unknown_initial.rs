//! An unknown initial state gives the best verdict of all known ones, and evidence against each.

use super::brute_force::{contradict, is_linearizable};
use super::histories::Draw;
use super::{assert_agreement, run};
use crate::{
    Bank, BankInput, Budget, Completion, Counter, History, KeyValue, KeyValueCall as Call,
    KeyValueInput, KeyValueOutput as Output, KeyValueState, Model, Operation, Symbols, Verdict,
    check, explain,
};
use std::collections::{BTreeMap, BTreeSet};

type StoreHistory = History<KeyValueInput, Output>;

/// Compares `unknown` with brute force on each model of `known`, whose states are all known.
fn assert_best_of<M: Model + Sync, K: Model<Input = M::Input, Output = M::Output>>(
    unknown: &M,
    known: impl Iterator<Item = K> + Clone,
    history: &History<M::Input, M::Output>,
) -> bool
where
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let holds = assert_agreement(unknown, history);
    assert_eq!(holds, known.clone().any(|model| is_linearizable(&model, history)), "{history:#?}");
    if let Verdict::NotLinearizable(violation) = check(unknown, history, &Budget::default()) {
        let evidence = explain(unknown, history, &violation, &Budget::default());
        assert!(known.into_iter().all(|it| contradict(&it, history, &evidence.operations)));
    }
    holds
}

#[test]
fn key_value_agrees_with_every_initial_value() {
    let agree = |draw: &mut Draw| {
        let (mut symbols, history) = draw.used_key_value();
        // A value that no text begins with is like `other`.
        let other = symbols.intern(b"other");
        let prefixes = |symbol| {
            let text = symbols.bytes(symbol);
            (0..=text.len()).map(|length| text[..length].to_vec())
        };
        let prefixes: BTreeSet<Vec<u8>> =
            symbols.iter().filter(|it| *it != other).flat_map(prefixes).collect();
        let values = prefixes.iter().map(|text| symbols.intern(text)).chain([other]);
        let states: Vec<_> =
            values.map(KeyValueState::Value).chain([KeyValueState::Absent(None)]).collect();
        let known = states.iter().map(|state| {
            let mut model = KeyValue::new(symbols.clone());
            model.set_initial(history.operations()[0].input.key, state.clone());
            model
        });
        assert_best_of(&KeyValue::with_unknown_initial(symbols.clone()), known, &history)
    };
    run(agree, "used store");
}

#[test]
fn counter_agrees_with_every_initial_total() {
    for initial_min in [None, Some(0)] {
        let agree = |draw: &mut Draw| {
            let totals = initial_min.unwrap_or(-12)..=8;
            let known = totals.map(|total| Counter { initial: Some(total), initial_min: None });
            assert_best_of(&Counter { initial: None, initial_min }, known, &draw.counter())
        };
        run(agree, "counter");
    }
}

/// Two accounts with known balances.
#[derive(Clone)]
struct Accounts([i64; 2]);

impl Model for Accounts {
    type State = [i64; 2];
    type Input = BankInput<usize>;
    type Output = Option<BTreeMap<usize, i64>>;
    type Key = ();

    fn key(&self, _: &Self::Input) {}

    fn initial(&self, (): &()) -> [i64; 2] {
        self.0
    }

    fn step(
        &self,
        state: &[i64; 2],
        input: &Self::Input,
        output: Option<&Self::Output>,
        next: &mut Vec<[i64; 2]>,
    ) {
        let mut after = *state;
        let is_possible = match *input {
            BankInput::Transfer { from, to, amount } => {
                after[from] -= amount;
                after[to] += amount;
                after[from] >= 0
            }
            BankInput::Read => output.into_iter().flatten().all(|read| read.values().eq(state)),
        };
        next.extend(is_possible.then_some(after));
    }
}

#[test]
fn bank_agrees_with_all_initial_balances() {
    let agree = |draw: &mut Draw| {
        let history = draw.bank();
        // Transfers keep the total, so some read shows it. Without a read, any large total does.
        let reads = history.operations().iter().filter_map(|it| it.output()?.as_ref());
        let totals: BTreeSet<i64> = reads.map(|read| read.values().sum()).chain([30]).collect();
        let known =
            totals.iter().flat_map(|total| (-8..=15).map(move |it| Accounts([it, total - it])));
        assert_best_of(&Bank::default(), known, &history)
    };
    run(agree, "bank");
}

/// Builds the history of one key. An operation is `call return function value`.
fn store(symbols: &mut Symbols, lines: &[impl AsRef<str>]) -> StoreHistory {
    let key = symbols.intern(b"k");
    let operation = |(id, line): (u64, &str)| {
        let [call, at, function, value] = line.split(' ').collect::<Vec<_>>()[..] else { panic!() };
        let symbol = symbols.intern(value.as_bytes());
        let (input, output) = match (function, value) {
            ("get", "nil") => (Call::Get, Output::Absent),
            ("get", _) => (Call::Get, Output::Value(symbol)),
            ("put", _) => (Call::Put(symbol), Output::Done),
            _ => (Call::Append(symbol), Output::Done),
        };
        let completion = Some(Completion { at: at.parse().unwrap(), output });
        let input = KeyValueInput { key, call: input };
        Operation { id, process: id, call: call.parse().unwrap(), input, completion }
    };
    let operations = (1..).zip(lines.iter().map(AsRef::as_ref)).map(operation).collect();
    History::from_operations(operations).unwrap()
}

/// The initial values if the history passes, and otherwise the ids of the culprit and its evidence.
fn judge(
    model: &KeyValue,
    history: &StoreHistory,
    steps: u64,
) -> Result<Vec<String>, (u64, Vec<u64>)> {
    let budget = Budget { steps, ..Budget::default() };
    let id = |index: &usize| history.operations()[*index].id;
    match check(model, history, &budget) {
        Verdict::Linearizable(witness) => {
            let values = model.initial_values(history, witness.order()).into_iter();
            Ok(values.map(|(_, value)| String::from_utf8(value).unwrap()).collect())
        }
        Verdict::NotLinearizable(violation) => {
            let [culprit] = violation.culprits[..] else { panic!("{:?}", violation.culprits) };
            let evidence = explain(model, history, &violation, &budget);
            Err((id(&culprit), evidence.operations.iter().map(id).collect()))
        }
        Verdict::Unknown(exhausted) => panic!("{exhausted}"),
    }
}

fn judge_lines(lines: &[impl AsRef<str>], steps: u64) -> Result<Vec<String>, (u64, Vec<u64>)> {
    let mut symbols = Symbols::new();
    let history = store(&mut symbols, lines);
    judge(&KeyValue::with_unknown_initial(symbols), &history, steps)
}

#[test]
fn a_stale_read_is_blamed_whatever_the_first_reads_suggest() {
    let lines = ["0 9 put 1", "1 5 get 1", "2 7 get nil", "10 11 put 2", "12 13 get 1"];
    assert_eq!(judge_lines(&lines[..4], 1_000), Ok(Vec::new()));
    assert_eq!(judge_lines(&lines, 1_000), Err((5, vec![4, 5])));
}

#[test]
fn only_a_value_that_no_write_explains_is_reported_as_initial() {
    assert_eq!(judge_lines(&["0 9 get 1", "1 5 put 1"], 1_000), Ok(Vec::new()));
    assert_eq!(judge_lines(&["0 1 get 1", "2 5 put 1"], 1_000), Ok(vec!["1".to_owned()]));
    assert_eq!(judge_lines(&["0 1 append c", "2 3 get abc"], 1_000), Ok(vec!["ab".to_owned()]));
    assert_eq!(judge_lines(&["0 9 get c", "2 3 append c"], 1_000), Ok(Vec::new()));
    assert_eq!(judge_lines(&["0 1 put 1", "2 3 get 7"], 1_000), Err((2, vec![1, 2])));
}

#[test]
fn the_value_of_a_failed_write_was_not_there_before() {
    for (failed_at, holds) in [(0, false), (4, true)] {
        let mut symbols = Symbols::new();
        let history = store(&mut symbols, &["2 3 get 7"]);
        let failed =
            KeyValueInput { key: symbols.intern(b"k"), call: Call::Put(symbols.intern(b"7")) };
        let mut model = KeyValue::with_unknown_initial(symbols);
        model.rule_out_failed_writes(&history, [(failed, failed_at)]);
        assert_eq!(judge(&model, &history, 1_000).is_ok(), holds);
    }
}

/// Rounds of 40 concurrent operations with unique values, which are too many for a search.
#[test]
fn sorting_decides_a_busy_key_whose_first_reads_are_ambiguous() {
    for appends in [false, true] {
        let (mut lines, mut value) = (Vec::new(), String::new());
        for round in 0..4 {
            let times = format!("{} {}", round * 10, round * 10 + 5);
            for client in (0..20).map(|client| client * 7 % 20) {
                let text = format!("{round}-{client};");
                let is_append = appends && client % 5 > 0;
                value = if is_append { value + &text } else { text.clone() };
                lines.push(format!("{times} {} {text}", if is_append { "append" } else { "put" }));
                lines.push(format!("{times} get {value}"));
            }
        }
        lines.reverse();
        assert_eq!(judge_lines(&lines, 2_000), Ok(Vec::new()));
        lines.push("50 51 get 1-0;".to_owned());
        assert_eq!(judge_lines(&lines, 20_000).unwrap_err().0, 161);
    }
}

/// One text begins with another, so the key is no register, and evidence needs a search.
#[test]
fn evidence_does_not_need_each_order_of_the_appends_to_an_unknown_value() {
    let texts = ["a", "ab", "c", "d", "e", "f", "g", "h", "i", "j"];
    let value = texts.concat();
    let mut lines = vec!["0 1 get nil".to_owned()];
    lines.extend(texts.map(|text| format!("2 3 append {text}")));
    lines.extend([format!("4 5 get {value}"), "6 7 put x".into(), format!("8 9 get {value}")]);
    let mut symbols = Symbols::new();
    let history = store(&mut symbols, &lines);
    let model = KeyValue::with_unknown_initial(symbols);

    let Verdict::NotLinearizable(violation) = check(&model, &history, &Budget::default()) else {
        panic!("the stale read was accepted");
    };
    let budget = Budget { steps: 200_000, ..Budget::default() };
    let evidence = explain(&model, &history, &violation, &budget);

    assert!(evidence.is_sufficient);
    assert_eq!(evidence.operations, [12, 13]);
}
