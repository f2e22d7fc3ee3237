//! Files of every known kind have a verdict, or an error with its line and a remedy.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use linearizability::read::{
    Content, Initial, ModelName, Nil, ReadError, ReadErrorKind, ReadOptions, Recording, read,
    read_as,
};
use linearizability::transactions::{self, Level};
use linearizability::{
    Budget, History, KeyValue, KeyValueInput, KeyValueOutput, Model, Options, Resource, Verdict,
    check, check_with, explain,
};

fn recording(text: &str) -> Result<Recording, ReadError> {
    read(text.as_bytes(), &ReadOptions::default())
}

/// The content of a file with registers.
fn store(text: &str) -> (KeyValue, History<KeyValueInput, KeyValueOutput>) {
    recording(text).unwrap().into_store().unwrap()
}

/// Whether a file is linearizable, or strict serializable.
fn holds(content: &Content) -> bool {
    let budget = Budget::default();
    match content {
        Content::Store(model, history) => {
            matches!(check(model, history, &budget), Verdict::Linearizable(_))
        }
        Content::Object(model, history) => {
            matches!(check(model, history, &budget), Verdict::Linearizable(_))
        }
        Content::Transactions(history, _) => {
            transactions::check(history, Level::StrictSerializable).holds()
        }
        Content::Workload(workload) => workload.check(&|| false).unwrap().is_empty(),
    }
}

/// Each file in EDN, its model, and whether it is linearizable.
const FILES: [(&str, &str, bool); 16] = [
    (
        "{:process 0 :type :invoke :f :write :value 3} {:process 0 :type :ok :f :write :value 3}
         {:process 1 :type :invoke :f :read :value nil} {:process 1 :type :ok :f :read :value 3}",
        "registers",
        true,
    ),
    // The first value is unknown, but it is the same for all reads.
    (
        "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 5}
         {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 6}",
        "registers",
        false,
    ),
    // A refused cas says nothing about the value.
    (
        "{:process 0 :type :invoke :f :write :value 3} {:process 0 :type :ok :f :write :value 3}
         {:process 0 :type :invoke :f :cas :value [3 4]} {:process 0 :type :fail :f :cas :value [3 4]}",
        "registers",
        true,
    ),
    // Keys are in the values, as reads show.
    (
        "{:process 0 :type :invoke :f :write :value [a 3]} {:process 0 :type :ok :f :write :value [a 3]}
         {:process 0 :type :invoke :f :write :value [b 4]} {:process 0 :type :ok :f :write :value [b 4]}
         {:process 1 :type :invoke :f :read :value [a nil]} {:process 1 :type :ok :f :read :value [a 3]}",
        "registers",
        true,
    ),
    (
        "{:process 3 :type :invoke :f :acquire} {:process 3 :type :ok :f :acquire}
         {:process 4 :type :invoke :f :acquire} {:process 4 :type :ok :f :acquire}",
        "a lock",
        false,
    ),
    (
        "{:process 0 :type :invoke :f :enqueue :value 1} {:process 0 :type :ok :f :enqueue :value 1}
         {:process 0 :type :invoke :f :enqueue :value 2} {:process 0 :type :ok :f :enqueue :value 2}
         {:process 0 :type :invoke :f :dequeue} {:process 0 :type :ok :f :dequeue :value 2}",
        "a queue",
        false,
    ),
    // A queue that is drained has no order, but it loses nothing.
    (
        "{:process 0 :type :invoke :f :enqueue :value 1} {:process 0 :type :ok :f :enqueue :value 1}
         {:process 0 :type :invoke :f :enqueue :value 2} {:process 0 :type :ok :f :enqueue :value 2}
         {:process 0 :type :invoke :f :dequeue} {:process 0 :type :ok :f :dequeue :value 2}
         {:process 0 :type :invoke :f :drain} {:process 0 :type :ok :f :drain :value [1]}",
        "a queue without an order",
        true,
    ),
    (
        "{:process 0 :type :invoke :f :enqueue :value 1} {:process 0 :type :ok :f :enqueue :value 1}
         {:process 0 :type :invoke :f :drain} {:process 0 :type :ok :f :drain :value []}",
        "a queue without an order",
        false,
    ),
    (
        "{:process 0 :type :invoke :f :add :value 1} {:process 0 :type :info :f :add :value 1}
         {:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value #{1}}
         {:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value #{}}",
        "a set",
        false,
    ),
    (
        "{:process 0 :type :invoke :f :add :value 5} {:process 0 :type :ok :f :add :value 5}
         {:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value 5}
         {:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value 7}",
        "a counter",
        false,
    ),
    // The return of a debit is the new balance.
    (
        "{:process 0 :type :invoke :f :debit :value 6} {:process 0 :type :ok :f :debit :value 94}
         {:process 0 :type :invoke :f :credit :value 1} {:process 0 :type :ok :f :credit :value 95}",
        "a counter",
        true,
    ),
    (
        "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value {0 10, 1 0}}
         {:process 0 :type :invoke :f :transfer :value {:from 0 :to 1 :amount 3}}
         {:process 0 :type :ok :f :transfer :value {:from 0 :to 1 :amount 3}}
         {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value {0 7, 1 0}}",
        "bank accounts",
        false,
    ),
    (
        "{:process 0 :type :invoke :f :txn :value [[:append x 1]]}
         {:process 0 :type :ok :f :txn :value [[:append x 1]]}
         {:process 1 :type :invoke :f :txn :value [[:r x nil]]}
         {:process 1 :type :ok :f :txn :value [[:r x []]]}",
        "transactions",
        false,
    ),
    // The functions have the names of single accesses, and values repeat.
    (
        "{:process 0 :type :invoke :f :write :value [[:w x 1]]} {:process 0 :type :ok :f :write :value [[:w x 1]]}
         {:process 0 :type :invoke :f :write :value [[:w x 1]]} {:process 0 :type :ok :f :write :value [[:w x 1]]}
         {:process 1 :type :invoke :f :read :value [[:r x nil]]} {:process 1 :type :ok :f :read :value [[:r x 1]]}",
        "transactions",
        true,
    ),
    // Each write adds to what reads return.
    (
        "{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}
         {:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value #{1}}",
        "a set",
        true,
    ),
    // Operations without processes are joined by their values.
    (
        "{:type :invoke :f :read} {:type :invoke :f :write :value 1} {:type :invoke :f :write :value 2}
         {:type :ok :f :write :value 2} {:type :ok :f :write :value 1} {:type :ok :f :read :value 2}",
        "registers",
        true,
    ),
];

/// Converts events from EDN to JSON. Keywords and symbols become strings.
fn as_json(edn: &str) -> String {
    let mut json = String::new();
    let mut letters = edn.chars().peekable();
    // The number of names and values in each open map. Lists have none.
    let mut open: Vec<Option<usize>> = Vec::new();
    while let Some(letter) = letters.next() {
        if letter.is_whitespace() || letter == ',' {
            continue;
        }
        let is_end = "]}".contains(letter);
        if !is_end && !open.is_empty() && !json.trim_end().ends_with(['{', '[', ':', ',']) {
            json.push(',');
        }
        if "[{".contains(letter) {
            open.push((letter == '{').then_some(0));
            json.push(letter);
            continue;
        }
        let is_name = matches!(open.last(), Some(Some(count)) if count % 2 == 0);
        if is_end {
            open.pop();
            json.push(letter);
        } else {
            let mut word = letter.to_string();
            while let Some(next) = letters.next_if(|next| !" \n{}[],".contains(*next)) {
                word.push(next);
            }
            json.push_str(&match word.trim_start_matches(':') {
                "nil" => "null".to_owned(),
                number if !is_name && number.parse::<i64>().is_ok() => number.to_owned(),
                text => format!("{text:?}"),
            });
            json.push_str(if is_name { ":" } else { "" });
        }
        if let Some(Some(count)) = open.last_mut() {
            *count += 1;
        }
    }
    json
}

#[test]
fn model_and_verdict_follow_from_the_file() {
    for (edn, model, expected) in FILES {
        let wrapped = format!("; a comment\n[{{:process :nemesis :type :info :f :start}} {edn}]");
        let mut files = vec![edn.to_owned(), wrapped];
        if !edn.contains("#{") {
            files.push(as_json(edn));
        }
        for file in files {
            let recording = recording(&file).unwrap_or_else(|error| panic!("{error}: {file}"));
            assert!(recording.format.ends_with(model), "{}: {file}", recording.format);
            assert_eq!(holds(&recording.content), expected, "{file}");
        }
    }
}

#[test]
fn lines_of_logs_are_events() {
    for prefix in [
        "",
        "INFO  jepsen.util - ",
        "2026-01-01 07:00:00,000{GMT}\tINFO\t[worker 1] jepsen.util: [ 7 ] ",
    ] {
        let text = format!(
            "{prefix}0\t:invoke\t:write\t7\n; something else\n{prefix}0\t:ok\t:write\t7\n\
             {prefix}:nemesis\t:info\t:start\tnil\n{prefix}1\t:invoke\t:read\tnil\n\
             {prefix}1\t:ok\t:read\t3\n{prefix}2\t:invoke\t:cas\t[7 9]\n\
             {prefix}2\t:info\t:cas\t[7 9]\tindeterminate: Read timed out\n"
        );
        let recording = recording(&text).unwrap();
        assert!(!holds(&recording.content));
        assert_eq!((recording.completed, recording.faults.len()), (2, 1));
    }
}

#[test]
fn operations_of_go_programs_are_known() {
    let etcd = r#"{ "ClientId": 1, "Call": 10, "Return": 20,
  "Input": {"Type": "txn", "Txn": {"Conditions": null, "OperationsOnSuccess": [
    {"Type": "put-operation", "Put": {"Key": "k1", "Value": {"Value": "7"}}}]}},
  "Output": {"Txn": {"Failure": false, "Results": [{}]}, "Revision": 2} }
{ "ClientId": 2, "Call": 30, "Return": 40, "Input": {"Type": "range", "Range": {"Start": "k1"}},
  "Output": {"Range": {"KVs": [{"Key": "k1", "Value": {"Value": "7"}}], "Count": 1}, "Revision": 2} }"#;
    assert!(holds(&recording(etcd).unwrap().content));
    let lost = etcd.replace(r#"[{"Key": "k1", "Value": {"Value": "7"}}]"#, "[]");
    assert!(!holds(&recording(&lost).unwrap().content));
    let failed = lost.replace(r#""Output": {"Txn""#, r#""Output": {"Error": "timeout", "Txn""#);
    assert!(holds(&recording(&failed).unwrap().content));
    let plain = r#"[{"ClientId":0,"Input":{"Op":2,"Key":"x","Value":"a"},"Call":1,"Output":{"Value":""},"Return":2},
{"ClientId":0,"Input":{"Op":0,"Key":"x","Value":""},"Call":3,"Output":{"Value":"b"},"Return":4}]"#;
    assert!(!holds(&recording(plain).unwrap().content));
}

#[test]
fn sessions_without_times_are_transactions() {
    let text = r#"{"process":0,"value":[["w",1,5]]}
{"process":1,"value":[["r",1,5]]}
{"process":1,"value":[["r",1,null]]}"#;
    let recording = recording(text).unwrap();
    assert!(recording.notes.iter().any(|note| note.contains("no times")), "{:?}", recording.notes);
    let Content::Transactions(history, _) = &recording.content else { panic!("{text}") };
    assert_eq!(history.len(), 3);
    assert!(!transactions::check(history, Level::Causal).holds());
}

/// Each invocation is written together with its return.
#[test]
fn times_count_if_lines_are_out_of_order() {
    let text = "{:process 0, :type :invoke, :f :write, :value 1, :time 100}
{:process 0, :type :ok, :f :write, :value 1, :time 400}
{:process 2, :type :invoke, :f :read, :value nil, :time 500}
{:process 2, :type :ok, :f :read, :value 2, :time 600}
{:process 1, :type :invoke, :f :write, :value 2, :time 200}
{:process 1, :type :ok, :f :write, :value 2, :time 1000}";
    let found = recording(text).unwrap();
    assert!(holds(&found.content));
    assert!(found.notes[0].contains("order of time"), "{:?}", found.notes);
    // Dates and fractions are times, too. Here, the lines are in order.
    let dates = "{:process 0, :type :invoke, :f :write, :value 1, :time \"2026-01-01T00:00:00.5Z\"}
{:process 0, :type :ok, :f :write, :value 1, :time \"2026-01-01T00:00:01Z\"}";
    let found = recording(dates).unwrap();
    assert_eq!((&*found.time(1_500), found.scale), ("1.5", 1_000));
}

#[test]
fn the_other_reading_of_nil_is_checked() {
    let nil =
        "{:process 0 :type :invoke :f :write :value 7} {:process 0 :type :ok :f :write :value 7}
        {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value nil}";
    let found = recording(nil).unwrap();
    assert!(holds(&found.content));
    let doubt = found.readings.doubt(true, &|| false, &mut |other, _| Some(holds(other))).unwrap();
    assert_eq!((&*doubt.other, doubt.is_opposite), ("--nil absent", true));
    let doubt = found.readings.doubt(true, &|| false, &mut |_, _| None).unwrap();
    assert!(!doubt.is_opposite);
    let options = ReadOptions { nil: Nil::Absent, ..ReadOptions::default() };
    assert!(!holds(&read(nil.as_bytes(), &options).unwrap().content));
    // Some clients have a keyword for a missing value.
    let missing = nil.replace(":value nil", ":value :nil");
    assert!(!holds(&recording(&missing).unwrap().content));
}

#[test]
fn the_value_before_appends_may_be_unknown() {
    for (first, second, expected) in
        [("b", "bc", true), ("ab", "abc", true), ("ab", "bc", false), ("", "bc", false)]
    {
        let text = format!(
            r#"{{"process":0,"f":"append","key":"k","value":"b","call":1,"return":2}}
{{"process":0,"f":"get","key":"k","call":3,"return":4,"output":"{first}"}}
{{"process":0,"f":"append","key":"k","value":"c","call":5,"return":6}}
{{"process":0,"f":"get","key":"k","call":7,"return":8,"output":"{second}"}}"#
        );
        let found = recording(&text).unwrap();
        assert_eq!(holds(&found.content), expected, "{text}");
    }
}

#[test]
fn a_failed_write_explains_its_value() {
    let text = "{:process 0 :type :invoke :f :write :value 3}
        {:process 0 :type :fail :f :write :value 3 :error :timeout}
        {:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value 3}";
    let found = recording(text).unwrap();
    assert!(!holds(&found.content));
    assert_eq!(found.failed[0].error.as_deref(), Some("timeout"));
}

#[test]
fn the_initial_value_may_be_stated() {
    let text = r#"{"process":0,"f":"read","call":1,"return":2,"output":5}"#;
    for (initial, expected) in [
        (Initial::Unknown, true),
        (Initial::Absent, false),
        (Initial::Value("5".to_owned()), true),
        (Initial::Value("4".to_owned()), false),
    ] {
        let options = ReadOptions { initial, ..ReadOptions::default() };
        assert_eq!(holds(&read(text.as_bytes(), &options).unwrap().content), expected);
    }
}

/// Invalid files, the line of the error, and a part of its text.
const INVALID: [(&str, u64, &str); 21] = [
    ("{:process 0, :type :invoke, :f :write, :value 1, :value 2}", 1, "`value` twice"),
    ("", 1, "no operations"),
    ("[]", 1, "no operations"),
    ("JEPSEN\0\0", 1, "history.edn"),
    ("hello\nworld", 1, "unknown format: \"hello\""),
    (
        "{\"process\":0,\"f\":\"get\",\"call\":1,\"return\":2,\"output\":1}\n{\"process\":0",
        2,
        "cut off",
    ),
    ("[{\"process\":0,\"f\":\"get\",\"call\":1}", 1, "the file ends inside"),
    ("[{\"process\":0,\"f\":\"get\",\"call\":1}] 5", 1, "after the list"),
    ("{:process 0, :type :invoke, :f :read}\n17", 2, "17 is not an operation"),
    ("{:process 0, :type :walk, :f :read}", 1, "invoke, ok, fail or info"),
    ("{:process 0, :f :read}", 1, "missing"),
    ("{:process 0, :type}", 1, "a key without a value"),
    ("{\"process\":0,\"f\":\"get\",\"call\":1,\"retrun\":2}", 1, "Rename it to `return`"),
    ("{\"process\":0,\"f\":\"get\",\"call\":1,\"output\":2}", 1, "an output without a return"),
    ("{\"process\":0,\"f\":\"get\",\"call\":1,\"return\":2}", 1, "missing field `output`"),
    ("{\"process\":0,\"f\":\"get\",\"call\":9,\"return\":2,\"output\":2}", 1, "before its call"),
    ("{\"process\":0,\"f\":\"get\",\"call\":\"soon\"}", 1, "soon is no time"),
    ("{\"process\":0,\"f\":\"put\",\"key\":\"k\",\"call\":1}", 1, "missing field `value`"),
    ("{\"process\":0,\"f\":\"cas\",\"value\":3,\"call\":1}", 1, "[expected, new]"),
    ("{\"process\":0,\"f\":\"save\",\"value\":3,\"call\":1}", 1, "--function save=write"),
    ("{\"process\":0,\"value\":3,\"call\":1}", 1, "missing field `f`"),
];

#[test]
fn errors_have_a_line_and_a_remedy() {
    for (text, line, words) in INVALID {
        let Err(error) = recording(text) else { panic!("{text} is accepted") };
        assert_eq!(error.line, line, "{text}: {error}");
        assert!(error.to_string().contains(words), "{text}: {error}");
        assert!(error.to_string().len() < 300, "{error}");
    }
}

#[test]
fn functions_may_have_other_names() {
    let text = "{\"process\":0,\"f\":\"save\",\"value\":3,\"call\":1,\"return\":2}";
    let functions = vec![("save".to_owned(), "write".to_owned())];
    let options = ReadOptions { functions, ..ReadOptions::default() };
    assert!(read(text.as_bytes(), &options).is_ok());
    let options = ReadOptions { model: Some(ModelName::Queue), ..options };
    let error = read(text.as_bytes(), &options).unwrap_err();
    assert!(error.to_string().contains("a queue has"), "{error}");
}

#[test]
fn large_files_have_a_limit() {
    let long = "a".repeat(10 << 20);
    let text =
        format!(r#"{{"process":0,"f":"put","key":"k","value":"{long}","call":0,"return":5}}"#);
    assert!(holds(&recording(&text).unwrap().content));
    let options = ReadOptions { bytes_max: 1 << 20, ..ReadOptions::default() };
    let error = read(text.as_bytes(), &options).unwrap_err();
    assert!(matches!(error.kind, ReadErrorKind::TooLarge { limit: 1_048_576 }));
}

/// A client that gives up may go on with its process. A client may also have several requests.
#[test]
fn processes_may_overlap() {
    let text =
        "{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :info :f :write :value 1}
        {:process 0 :type :invoke :f :write :value 2} {:process 0 :type :ok :f :write :value 2}
        {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 1}";
    assert!(holds(&recording(text).unwrap().content));
    let text = r#"{"process":0,"f":"write","value":1,"call":1,"return":9}
{"process":0,"f":"read","call":2,"return":3,"output":1}"#;
    let found = recording(text).unwrap();
    assert!(holds(&found.content));
    assert!(found.notes.iter().any(|note| note.contains("overlap")), "{:?}", found.notes);
}

#[test]
fn process_sees_its_own_write_at_once() {
    let text = |process| {
        format!(
            r#"{{"process":0,"f":"put","key":"k","value":1,"call":0,"return":5}}
{{"process":{process},"f":"get","key":"k","call":5,"return":6,"output":null}}"#
        )
    };
    let options = ReadOptions { initial: Initial::Absent, ..ReadOptions::default() };
    let holds = |text: String| holds(&read(text.as_bytes(), &options).unwrap().content);
    assert!(!holds(text(0)) && holds(text(1)));
}

#[test]
fn verdict_and_evidence_do_not_depend_on_threads_or_luck() {
    // Twenty keys, three of them contradictory.
    let mut text = String::new();
    for key in 0..20 {
        let seen = if key % 7 == 5 { 9 } else { 1 };
        text.push_str(&format!(
            "{{\"process\":{key},\"f\":\"put\",\"key\":{key},\"value\":1,\"call\":{key},\"return\":30}}\n\
             {{\"process\":{key},\"f\":\"get\",\"key\":{key},\"call\":31,\"return\":40,\"output\":{seen}}}\n"
        ));
    }
    let (model, history) = store(&text);
    let verdicts: Vec<Verdict> = (1..=8)
        .flat_map(|threads| [threads; 5])
        .map(|threads| check_with(&model, &history, &Options { threads, ..Options::default() }))
        .collect();
    assert!(matches!(&verdicts[0], Verdict::NotLinearizable(evidence) if evidence.partition == 5));
    assert!(verdicts.windows(2).all(|pair| pair[0] == pair[1]));
}

#[test]
fn a_budget_that_runs_out_is_neither_verdict_and_the_same_everywhere() {
    // Three swaps replaced 1, which was written twice. The zones would have to guess the writers.
    let mut text = String::new();
    for (process, f, value) in [
        (0, "write", "1"),
        (1, "write", "1"),
        (2, "cas", "[1,2]"),
        (3, "cas", "[1,2]"),
        (4, "cas", "[1,2]"),
    ] {
        let output = if f == "cas" { "true" } else { "null" };
        text.push_str(&format!(
            "{{\"process\":{process},\"f\":\"{f}\",\"value\":{value},\"call\":1,\"return\":9,\"output\":{output}}}\n"
        ));
    }
    let options = ReadOptions { initial: Initial::Absent, ..ReadOptions::default() };
    let (model, history) = read(text.as_bytes(), &options).unwrap().into_store().unwrap();
    let judge =
        |budget: Budget<'_>, threads| check_with(&model, &history, &Options { threads, budget });
    let few = Budget { steps: 3, ..Budget::default() };
    let Verdict::Unknown(exhausted) = judge(few, 1) else { panic!("three steps do not suffice") };
    assert_eq!(exhausted.resource, Resource::Steps);
    assert_eq!((exhausted.partitions, exhausted.partitions_decided), (1, 0));
    assert_eq!(judge(few, 4), Verdict::Unknown(exhausted));
    let none = Budget { bytes: 0, ..Budget::default() };
    assert!(
        matches!(judge(none, 1), Verdict::Unknown(ref exhausted) if exhausted.resource == Resource::Bytes)
    );
    assert!(matches!(judge(Budget::default(), 1), Verdict::NotLinearizable(_)));
}

/// A stack, as a user of the crate would write it.
struct Stack;

#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
enum StackInput {
    Push(i64),
    Pop,
}

impl Model for Stack {
    type State = Vec<i64>;
    type Input = StackInput;
    type Output = Option<i64>;
    type Key = ();

    fn key(&self, _: &StackInput) {}

    fn initial(&self, (): &()) -> Vec<i64> {
        Vec::new()
    }

    fn step(
        &self,
        state: &Vec<i64>,
        input: &StackInput,
        output: Option<&Option<i64>>,
        next: &mut Vec<Vec<i64>>,
    ) {
        let mut state = state.clone();
        let result = match input {
            StackInput::Push(value) => {
                state.push(*value);
                None
            }
            StackInput::Pop => state.pop(),
        };
        if output.is_none_or(|output| *output == result) {
            next.push(state);
        }
    }
}

#[test]
fn own_model_has_readers_evidence_and_a_timeline() {
    let lines = r#"{"process":0,"f":"push","value":1,"call":1,"return":2}
{"process":0,"f":"push","value":2,"call":3,"return":4}
{"process":1,"f":"pop","call":5,"return":6,"output":1}"#;
    let forms = "{:process 0, :type :invoke, :f :push, :value 1} {:process 0, :type :ok, :value 1}
        {:process 0, :type :invoke, :f :push, :value 2} {:process 0, :type :ok, :value 2}
        {:process 1, :type :invoke, :f :pop} {:process 1, :type :ok, :f :pop, :value 1}";
    for text in [lines, forms] {
        let history: History<StackInput, Option<i64>> =
            read_as(text.as_bytes(), &ReadOptions::default()).unwrap();
        let Verdict::NotLinearizable(violation) = check(&Stack, &history, &Budget::default())
        else {
            panic!("the last value comes out first");
        };
        let evidence = explain(&Stack, &history, &violation, &Budget::default());
        assert_eq!(evidence.operations, [1, 2]);
        assert_eq!(evidence.reason, "Pop -> Some(1) is impossible in state [1, 2]");
        let timeline = evidence.timeline(&Stack, &history, "line");
        assert_eq!(timeline.lines().count(), 2);
        assert!(timeline.ends_with("Pop -> Some(1)   <- fits nowhere\n"), "{timeline}");
    }
}

#[test]
fn invalid_operation_of_an_own_model_has_a_line() {
    for (line, words) in [
        (r#"{"process":0,"f":"push","call":1}"#, "missing field"),
        (r#"{"process":0,"f":"shove","call":1}"#, "unknown variant `shove`"),
        (r#"{"process":0,"f":"pop","call":1,"return":2,"output":"x"}"#, "expected i64"),
        (r#"{"process":0,"f":"pop","call":3,"return":2}"#, "before its call"),
    ] {
        let read = read_as::<StackInput, Option<i64>>(line.as_bytes(), &ReadOptions::default());
        let error = read.unwrap_err();
        assert_eq!(error.line, 1, "{line}");
        assert!(error.to_string().contains(words), "{error}");
    }
}
