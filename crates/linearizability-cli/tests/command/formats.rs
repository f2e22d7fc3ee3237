//! A history has one verdict and one explanation, however it is written down.

use super::run;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};

const CLIENTS: u64 = 3;
const OPERATIONS: u64 = 14;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Model {
    Store,
    Queue,
    Set,
    Transactions,
    Counter,
    Lock,
    Bank,
}

#[derive(Clone, Debug)]
struct Operation {
    process: u64,
    function: &'static str,
    key: String,
    input: Value,
    /// What the operation read, if it reads.
    output: Option<Value>,
    /// Jepsen's word for the outcome.
    outcome: &'static str,
    times: [u64; 2],
}

struct Draw(ChaCha8Rng);

impl Draw {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).unwrap()
    }

    fn shuffle<T>(&mut self, items: &mut [T]) {
        for length in (2..=items.len()).rev() {
            items.swap(length - 1, self.index(length));
        }
    }
}

/// A value of any type. Different numbers give different values.
fn value(number: u64) -> Value {
    match number % 5 {
        0 => json!(number),
        1 => json!(format!("v {number}")),
        2 => json!({"type": "job", "id": number, "tags": {"a": true, "b": null}}),
        3 => json!([number, "a b", [1]]),
        _ => json!(u64::MAX - number),
    }
}

/// The operations of an object that sometimes answers from an older state. They have `key`, and
/// their times are unique and later than `start`.
fn history(
    draw: &mut Draw,
    model: Model,
    key: &str,
    start: u64,
    is_faulty: bool,
) -> Vec<Operation> {
    let (mut written, mut taken, mut history) = (Vec::<Value>::new(), 0, Vec::new());
    for number in 0..OPERATIONS {
        let is_write = match model {
            Model::Store | Model::Queue | Model::Set | Model::Transactions => {
                written.len() <= taken || draw.below(2) == 0
            }
            // The first read shows the first total, or the first balances.
            Model::Counter | Model::Bank => number > 0 && draw.below(2) == 0,
            Model::Lock => written.len() <= taken || is_faulty && draw.below(3) == 0,
        };
        let outcome = match draw.below(10) {
            0 if number > 0 => "fail",
            1 if number > 0 && is_write => "info",
            _ => "ok",
        };
        let is_stale = is_faulty && written.len() > 1 && draw.below(2) == 0;
        let seen = &written[..written.len() - usize::from(is_stale)];
        let (function, input, output) = match (model, is_write) {
            (Model::Store, true) => ("write", value(number), None),
            (Model::Store, false) => ("read", Value::Null, seen.last().cloned()),
            (Model::Queue, true) => ("enqueue", value(number), None),
            (Model::Queue, false) => (
                "dequeue",
                Value::Null,
                if is_stale { written.last() } else { written.get(taken) }.cloned(),
            ),
            (Model::Set, true) => ("add", value(number), None),
            (Model::Set, false) => ("read", Value::Null, Some(json!(seen))),
            (Model::Transactions, true) => ("txn", json!([["append", key, value(number)]]), None),
            (Model::Transactions, false) => {
                ("txn", json!([["r", key, null]]), Some(json!([["r", key, seen]])))
            }
            (Model::Counter, true) => ("increment", json!(3), None),
            (Model::Counter, false) => ("read", Value::Null, Some(json!(3 * seen.len()))),
            (Model::Lock, true) => ("acquire", value(number), None),
            (Model::Lock, false) => ("release", written[taken].clone(), None),
            (Model::Bank, true) => ("transfer", json!({"from": "a", "to": "b", "amount": 1}), None),
            (Model::Bank, false) => {
                ("read", Value::Null, Some(json!({"a": 100 - seen.len(), "b": seen.len()})))
            }
        };
        taken += usize::from(matches!(function, "dequeue" | "release") && outcome == "ok");
        if is_write && outcome != "fail" {
            written.push(value(number));
        }
        // An operation overlaps its neighbours, but not the next one of its client.
        let is_apart = number == 0 && matches!(model, Model::Counter | Model::Bank);
        let moment = start + if is_apart { 100 } else { 100 * (number + 2) };
        let times = [moment - 15 * draw.below(6) - 1, moment + 15 * draw.below(6) + 2]
            .map(|time| time * OPERATIONS + number);
        let (process, key) = (number % CLIENTS, key.to_owned());
        history.push(Operation { process, function, key, input, output, outcome, times });
    }
    history.sort_by_key(|operation| operation.times);
    history
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Operations,
    JsonEvents,
    EdnEvents,
    Lines,
    Log,
}

/// Writes histories down. A noisy writer reorders keys, respells words and adds fields.
struct Writer<'a> {
    format: Format,
    noise: Option<&'a mut Draw>,
}

impl Writer<'_> {
    fn is_json(&self) -> bool {
        matches!(self.format, Format::Operations | Format::JsonEvents)
    }

    fn sometimes(&mut self) -> bool {
        self.noise.as_mut().is_some_and(|draw| draw.below(3) == 0)
    }

    fn word(&mut self, word: &str) -> String {
        let word = if self.sometimes() { word.to_uppercase() } else { word.to_owned() };
        if self.is_json() { format!("{word:?}") } else { format!(":{word}") }
    }

    fn map(&mut self, mut fields: Vec<(&str, String)>) -> String {
        if let Some(draw) = &mut self.noise {
            draw.shuffle(&mut fields);
        }
        let field = |(name, value): &(&str, String)| match self.is_json() {
            true => format!("{name:?}:{value}"),
            false => format!(":{name} {value}"),
        };
        format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
    }

    fn value(&mut self, value: &Value) -> String {
        match value {
            Value::Null if !self.is_json() => "nil".to_owned(),
            Value::Number(number) if self.sometimes() => format!("{number}.0"),
            Value::Array(parts) => {
                let parts: Vec<String> = parts.iter().map(|part| self.value(part)).collect();
                format!("[{}]", parts.join(", "))
            }
            Value::Object(fields) => {
                let fields = fields.iter().map(|(name, it)| (&**name, self.value(it))).collect();
                self.map(fields)
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.to_string(),
        }
    }

    /// A record. Beside a field that states the outcome, extra fields may look like outcomes.
    fn record(&mut self, mut fields: Vec<(&str, String)>, time: u64) -> String {
        let (yes, no) = ("true".to_owned(), "false".to_owned());
        let mut extras = vec![("timeout", "1".to_owned()), ("aborted", "1".to_owned())];
        extras.extend([("id", time.to_string()), ("meta", self.value(&value(2)))]);
        if self.format != Format::Operations {
            extras.extend([("failed", yes), ("committed", no), ("start", "5".to_owned())]);
            extras.extend([("status", self.word("error")), ("result", self.word("timeout"))]);
        }
        fields.extend(extras.into_iter().filter(|_| self.sometimes()));
        self.map(fields)
    }

    fn operation(&mut self, operation: &Operation) -> String {
        let Operation { process, function, key, input, output, outcome, times } = operation;
        let status = match *outcome {
            "fail" => "aborted",
            "info" => "unknown",
            ok => ok,
        };
        let mut fields = vec![
            ("process", process.to_string()),
            ("f", self.word(function)),
            ("key", format!("{key:?}")),
            ("value", self.value(input)),
            ("status", self.word(status)),
            ("call", times[0].to_string()),
            ("return", times[1].to_string()),
        ];
        fields.extend(output.as_ref().map(|output| ("output", self.value(output))));
        self.record(fields, times[0])
    }

    fn event(&mut self, operation: &Operation, is_return: bool) -> String {
        let Operation { process, function, key, input, output, outcome, times } = operation;
        let value = output.as_ref().filter(|_| is_return && *outcome == "ok").unwrap_or(input);
        let has_key_field = self.format == Format::JsonEvents || *function == "txn";
        let value = self.value(&if has_key_field { value.clone() } else { json!([key, value]) });
        let kind = self.word(if is_return { outcome } else { "invoke" });
        let (function, time) = (self.word(function), times[usize::from(is_return)]);
        match self.format {
            Format::Lines => return format!("{process}\t{kind}\t{function}\t{value}"),
            Format::Log => {
                return format!("INFO  jepsen.util - {process} {kind} {function} {value}");
            }
            Format::Operations | Format::JsonEvents | Format::EdnEvents => {}
        }
        let mut fields = vec![("process", process.to_string()), ("type", kind), ("f", function)];
        fields.extend([("value", value), ("time", time.to_string())]);
        fields.extend(has_key_field.then(|| ("key", format!("{key:?}"))));
        self.record(fields, time)
    }

    fn write(&mut self, history: &[Operation]) -> String {
        if self.format == Format::Operations {
            return history.iter().map(|operation| self.operation(operation) + "\n").collect();
        }
        let mut events: Vec<_> = history.iter().flat_map(|it| [(it, false), (it, true)]).collect();
        events.sort_by_key(|(operation, is_return)| operation.times[usize::from(*is_return)]);
        events.into_iter().map(|(it, is_return)| self.event(it, is_return) + "\n").collect()
    }
}

/// The verdict and the operations of the evidence, without their lines and times.
fn judge(text: &str) -> (i32, Vec<String>) {
    let (code, out, errors) = run("history", text.as_bytes(), &["--format", "json"]);
    assert!(matches!(code, 0 | 11), "{out}{errors}\n{text}");
    let record: Value = serde_json::from_str(&out).unwrap();
    let lists = [&record["evidence"]["operations"], &record["anomaly"]["transactions"]];
    let operations = lists.into_iter().filter_map(Value::as_array).flatten();
    let operations = operations.chain([&record["evidence"]["unplaced"]]);
    let words = operations.map(|it| format!("{} {}", it["process"], it["words"]));
    (code, words.chain([record["anomaly"]["name"].to_string()]).collect())
}

fn keeps_its_verdict_and_evidence(model: Model) {
    use Format::{EdnEvents, JsonEvents, Lines, Log, Operations};
    let mut failures = 0;
    for seed in 0..10 {
        let mut draw = Draw(ChaCha8Rng::seed_from_u64(seed));
        let history = history(&mut draw, model, "k", 1_000_000, seed % 3 > 0);
        let expected = judge(&Writer { format: Operations, noise: None }.write(&history));
        assert!(seed % 3 > 0 || expected.0 == 0, "seed {seed}: {expected:?}");
        failures += u32::from(expected.0 == 11);
        for format in [Operations, JsonEvents, EdnEvents, Lines, Log] {
            let text = Writer { format, noise: Some(&mut draw) }.write(&history);
            assert_eq!(judge(&text), expected, "seed {seed}\n{text}");
        }

        let mut long = Vec::new();
        for key in 0..40 {
            long.extend(self::history(&mut draw, model, &format!("p{key}"), 2_000 * key, false));
        }
        long.extend(history);
        let format = [Operations, EdnEvents][draw.index(2)];
        let text = Writer { format, noise: None }.write(&long);
        assert_eq!(judge(&text), expected, "seed {seed}, behind a prefix");
    }
    assert!(failures >= 2, "{failures}");
}

#[test]
fn a_store_keeps_its_verdict_and_evidence() {
    keeps_its_verdict_and_evidence(Model::Store);
}

#[test]
fn a_queue_keeps_its_verdict_and_evidence() {
    keeps_its_verdict_and_evidence(Model::Queue);
}

#[test]
fn a_set_keeps_its_verdict_and_evidence() {
    keeps_its_verdict_and_evidence(Model::Set);
}

#[test]
fn transactions_keep_their_verdict_and_evidence() {
    keeps_its_verdict_and_evidence(Model::Transactions);
}

#[test]
fn a_counter_keeps_its_verdict_and_evidence() {
    keeps_its_verdict_and_evidence(Model::Counter);
}

#[test]
fn a_lock_keeps_its_verdict_and_evidence() {
    keeps_its_verdict_and_evidence(Model::Lock);
}

#[test]
fn a_bank_keeps_its_verdict_and_evidence() {
    keeps_its_verdict_and_evidence(Model::Bank);
}
