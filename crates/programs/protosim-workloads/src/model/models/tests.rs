//! Each model judges short histories, and names their anomalies.

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, MachineConfig, Remedies};
use protosim_cluster::history::{Answer, History, Operation, Outages, Output};
use protosim_cluster::oracle::Oracle;
use protosim_cluster::workload::Workload as _;
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::names::NodeNames;
use protosim_engine::sut::{ClientEvent, Seen};

use super::{NAMES, named};
use crate::model::durability::Durability;
use crate::model::shape::Shape;
use crate::model::{Mix, NAME};

/// Steps such as `write k0 7 -> null` follow each other, and step `n` lasts from `10 * n` to
/// `10 * n + 5`. An answer may be `fail` or `unknown`, and a step `kill` or `power loss`.
fn history(model: &str, steps: &str) -> History {
    let model = named(model).unwrap();
    let mut seen = Vec::new();
    let mut outages = Outages::default();
    for (process, step) in (0..).zip(steps.split("; ")) {
        let at = Time::from_ns(10 * process);
        let Some((text, answer)) = step.split_once(" -> ") else {
            outages.stops.push(at);
            outages.power_losses.extend((step == "power loss").then_some(at));
            continue;
        };
        let operation = model.parse(text).unwrap_or_else(|| Operation::admin("command", text));
        let end = match (answer, serde_json::from_str(answer)) {
            ("fail", _) => ClientEvent::Returned(Answer::Failed(String::new())),
            ("ok", _) => ClientEvent::Returned(Output::done().into()),
            (_, Ok(value)) => {
                ClientEvent::Returned(model.output(&operation, &value).unwrap().into())
            }
            (_, Err(_)) => ClientEvent::Restarted,
        };
        seen.push(Seen { process, at, event: ClientEvent::Invoked(operation) });
        seen.push(Seen { process, at: at.plus(Span::from_ns(5)), event: end });
    }
    History::new(&seen, Some(outages), NodeNames::of(1, 1))
}

fn anomalies(oracle: &dyn Oracle, history: &History) -> String {
    let place = |verdict| match verdict {
        HistoryVerdict::NotLinearizable(evidence, finding) => {
            assert!(!evidence.operations.is_empty(), "{}", finding.message);
            Some(finding.place)
        }
        HistoryVerdict::Holds | HistoryVerdict::Linearizable(_) => None,
        HistoryVerdict::Unknown(reason) => panic!("{reason}"),
    };
    oracle.judge(history, 1_000).into_iter().filter_map(place).collect::<Vec<_>>().join("; ")
}

fn judge(model: &str, steps: &str) -> String {
    anomalies(&*named(model).unwrap(), &history(model, steps))
}

#[test]
fn effect_is_required_if_ok_forbidden_if_failed_and_optional_if_unknown() {
    for (model, change, ok, read, results) in [
        ("register", "write k0 7", "ok", "read k0", ["null", "7"]),
        ("set", "add 7", "ok", "read", ["[]", "[7]"]),
        ("counter", "add 7", "ok", "read", ["0", "7"]),
        ("lock", "acquire 7", "true", "release 7", ["false", "true"]),
        ("list-append", "append k0 7", "[[]]", "read k0", ["[[0, 0, []]]", "[[0, 0, [7]]]"]),
    ] {
        let level = linearizability::transactions::Level::StrictSerializable;
        let oracle =
            named(model).map(|model| model.with_isolation(level).unwrap_or(model)).unwrap();
        for (answer, expected) in
            [(ok, [false, true]), ("fail", [true, false]), ("unknown", [true, true])]
        {
            let holds = results.map(|result| {
                let steps = format!("{change} -> {answer}; {read} -> {result}; SAVE -> ok");
                anomalies(&*oracle, &history(model, &steps)).is_empty()
            });
            assert_eq!(holds, expected, "{change} -> {answer}");
        }
    }
}

#[test]
fn anomalies_of_different_kinds_have_different_names() {
    let register = |steps| judge("register", &format!("write k0 7 -> ok; {steps}"));
    assert_eq!(register("read k0 -> null"), "a stale read");
    assert_eq!(register("kill; read k0 -> null"), "a lost write after a restart");
    assert_eq!(register("power loss; read k0 -> null"), "a lost write after a power loss");
    assert_eq!(register("kill; read k0 -> null; read k0 -> 7"), "a stale read");
    assert_eq!(register("kill; write k0 8 -> ok; read k0 -> 7"), "a stale read");
    assert_eq!(register("kill; read k0 -> 1"), "a value that was never written");
    assert_eq!(register("read k1 -> 7"), "a value of another key");
    assert_eq!(register("write k0 8 -> fail; read k0 -> 8"), "the value of a failed write");
    let set = |steps| judge("set", &format!("add 7 -> ok; {steps}"));
    assert_eq!(set("kill; add 8 -> ok; read -> [8]"), "a lost write after a restart");
    assert_eq!(set("read -> [7, 7]"), "a duplicated element");
    assert_eq!(set("read -> [7, 9]"), "an element that was never added");
    let counter = |steps| judge("counter", &format!("add 7 -> ok; {steps}"));
    assert_eq!(counter("kill; add 1 -> ok; read -> 1; read -> 1"), "a lost write after a restart");
    assert_eq!(counter("read -> 14"), "a total that is too high");
    assert_eq!(judge("lock", "acquire 1 -> true; acquire 2 -> true"), "a second holder");
}

#[test]
fn one_anomaly_hides_no_other() {
    let steps = "write k0 7 -> ok; power loss; read k0 -> null; read k0 -> null; read k1 -> 1";
    let found = judge("register", steps);
    assert!(found.contains("a lost write") && found.contains("never written"), "{found}");
    assert_eq!(found.split("; ").count(), 2, "{found}");
}

#[test]
fn revisions_grow_and_watches_miss_none() {
    let verdict = |last, events| {
        let changes = "write k0 7 -> 2; delete k0 -> 3; delete k0 -> null; compaction -> unknown";
        let watch = format!(r#"watch last 2 -> {{"from": 3, "events": {events}}}"#);
        judge("watch", &format!("{changes}; write k0 9 -> unknown; write k0 8 -> {last}; {watch}"))
    };
    assert_eq!(verdict(4, r#"[[3, "k0", null], [4, "k0", "8"]]"#), "");
    assert_eq!(verdict(5, r#"[[3, "k0", null], [4, "k0", "9"]]"#), "");
    assert_eq!(verdict(4, r#"[[4, "k0", "8"]]"#), "a watch");
    assert_eq!(verdict(3, "[]"), "revisions");
}

#[test]
fn only_the_end_may_be_lost_and_only_while_it_is_young() {
    let verdict = |stop: u64, (age, delayed): (u64, Option<u64>), read: &[i64]| {
        let adds = "add 1 -> ok; SAVE -> ok; add 2 -> ok; add 3 -> ok; add 4 -> unknown";
        let mut history = history("set", &format!("{adds}; read -> {read:?}"));
        let stops = vec![Time::from_ns(stop)];
        let delayed = delayed.map(Time::from_ns);
        history.outages = Some(Outages { stops, delayed, ..Outages::default() });
        let commands = vec!["SAVE".to_owned()];
        anomalies(&Durability { age: Some(Span::from_ns(age)), commands }, &history)
    };
    let never = (1_000, None);
    assert_eq!(verdict(48, never, &[1]), "");
    assert_eq!(verdict(48, never, &[1, 2, 3, 4]), "");
    assert_eq!(verdict(12, never, &[2, 3]), "");
    assert_eq!(verdict(48, (20, Some(40)), &[1]), "");
    assert_eq!(verdict(48, (20, None), &[1]), "loss of an old write");
    assert_eq!(verdict(33, (0, None), &[1, 2]), "loss of an old write");
    assert_eq!(verdict(48, never, &[]), "data loss after a command");
    assert_eq!(verdict(48, never, &[1, 3]), "a hole");
    assert_eq!(verdict(99, never, &[1, 2]), "data loss without a crash");
    assert_eq!(verdict(48, never, &[1, 5]), "an element that was never added");
}

#[test]
fn transaction_returns_the_lists_of_its_reads() {
    let model = named("list-append").unwrap();
    let operation = model.parse("append k0 7, read k1").unwrap();
    let done = serde_json::json!([["append", "k0", 7], ["r", "k1", [1, 2]]]);
    let output = model.output(&operation, &done).unwrap();
    assert_eq!((&*output.text, output.value()), ("[[1, 2]]", &done));
    assert!(model.output(&operation, &serde_json::json!([["r", "k1", [1]]])).is_err());
}

#[test]
fn drawn_operations_are_read_back_from_their_text() {
    let clients = (0..3).map(|index| MachineConfig::client(NAME, index, 0)).collect();
    let remedies = Remedies { server_count: "", client_count: "", has_command_line: false };
    let mut config = Config::new(remedies, clients, Span::from_secs(1));
    config.load.requesting_clients = 3;
    let config = config.into();
    for model in NAMES.iter().filter_map(|name| named(name)) {
        let commands = vec!["VACUUM a, b".to_owned()];
        let scripts = vec!["backup".to_owned()];
        let functions = model.functions();
        let mix = Mix { functions, keys: 3, commands, scripts, ..Mix::new(&config, model) };
        for number in 0..200 {
            let seed = Seed::new(number.into());
            let known = BTreeMap::from([("k0".to_owned(), 5)]);
            let shape = Shape::draw(seed, &mix, Span::ZERO, false);
            let operation = shape.operation(&mix, &mut seed.stream("a"), 0, number, &known);
            assert_eq!(mix.parse(&operation.text), Ok(operation));
        }
    }
}
