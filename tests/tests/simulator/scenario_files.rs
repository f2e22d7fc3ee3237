//! Reading scenario files: each error has a line and a column.

use protosim_engine::engine::Seed;

use protosim_harness::scenario::readable;

use vsr_sim::cluster::service::AnyService;
use vsr_sim::scenario::{Overrides, draw, file, parse};

#[test]
fn drawn_scenarios_survive_a_file() {
    for number in 0..200 {
        let drawn = draw::scenario(Seed::new(number), &Overrides::default());
        assert_eq!(parse(&file::text_of(&drawn)), Ok(drawn), "seed {number}");
    }
}

#[test]
fn fields_have_defaults() {
    let scenario = parse(r#"{ "format": 1, "cluster": { "replicas": 5 } }"#).unwrap();
    assert_eq!(scenario.cluster.replicas, 5);
    assert_eq!(scenario.workload, None);
}

/// Expects an error with `words` at the place that `^` marks.
#[track_caller]
fn refuse(marked: &str, words: &str) {
    let (before, _) = marked.split_once('^').expect("the place is marked");
    let line = before.matches('\n').count() + 1;
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
    let error = parse(&marked.replacen('^', "", 1)).unwrap_err();
    assert!(error.message.contains(words), "{error}\nin {marked}");
    assert_eq!((error.line, error.column), (line, column), "{error}\nin {marked}");
}

/// As [`refuse`], for one step in a cluster of three replicas and two clients.
#[track_caller]
fn refuse_step(step: &str, words: &str) {
    let scenario = "{ \"format\": 1, \"cluster\": { \"replicas\": 3, \"clients\": 2 }, \"duration\": \"5s\",\n  \"steps\": [\n    { \"at\": \"0ns\", \"do\": { \"heal\": {} } }\n    ";
    refuse(&format!("{scenario}{step}\n  ]\n}}\n"), words);
}

#[test]
fn syntax_errors_have_a_place() {
    refuse("^", "the file is empty");
    refuse(" \n ^", "the file is empty");
    refuse("{\n \"format\": 1\n^", "the file ends too early");
    refuse("{\n \"format\": 1, \"title\": \"The lead is ha^", "the file ends too early");
    refuse("{ \"format\": 1, ^}", "trailing comma");
    refuse("{ \"format\": 1 }\n^}", "trailing characters");
    refuse("{ \"format\": 1,\n ^// why\n}", "JSON has no comments");
    refuse("^```json\n{}\n```", "Markdown code block");
}

#[test]
fn invalid_fields_are_refused() {
    refuse("{ \"what\": 7, \"format\": ^2 }", "format 2 is newer than format 1");
    refuse("{ \"format\": ^0 }", "format 0 is not supported");
    refuse("^{ \"title\": \"x\" }", "missing field `format`");
    refuse("{\n \"format\": 1,\n ^\"sed\": 7\n}", "unknown field `sed`");
    refuse("{ \"format\": 1, \"seed\": 1, ^\"seed\": 2 }", "duplicate field `seed`");
    refuse("{ \"format\": 1, \"title\": \"é\", \"seed\": ^\"x\" }", "invalid type: string \"x\"");
    refuse("{ \"format\": 1, \"duration\": ^\"5 s\" }", "invalid duration");
    refuse("{ \"format\": 1, \"expect\": { \"verdict\": ^\"maybe\" } }", "unknown variant `maybe`");
}

#[test]
fn invalid_clusters_are_refused() {
    let refuse_cluster = |cluster: &str, words: &str| {
        refuse(&format!("{{\n \"format\": 1,\n \"cluster\": {{ {cluster} }}\n}}"), words);
    };
    refuse_cluster("\"replicas\": ^8", "8 replicas: expected 1 to 7");
    refuse_cluster("\"replicas\": ^0", "0 replicas");
    refuse_cluster("\"replicas\": ^300", "300");
    refuse_cluster("\"clients\": ^101", "101 clients: expected 1 to 100");
    refuse_cluster("\"replicas\": 3, \"slots\": ^7", "7 slots");
    refuse_cluster("\"slots\": ^1073741824", "exceed the maximum of 1048576");
    refuse_cluster("\"pipeline\": ^65", "a pipeline of 65");
    refuse_cluster("\"sessions\": ^0", "0 sessions");
    refuse_cluster("\"timeouts\": { \"repair\": ^\"0ns\" }", "timeout of 0");
    refuse_cluster("\"timeouts\": { \"repair\": ^\"3601s\" }", "exceeds the maximum");
    refuse(
        "{ \"format\": 1, \"network\": { \"latency\": \"1ms\", \"loss_ppm\": ^1000001 } }",
        "1000001 ppm exceeds",
    );
    refuse(
        "{ \"format\": 1, \"disk\": { \"crash_kept_ppm\": 600000, \"crash_lost_ppm\": ^600000 } }",
        "exceed 1000000 together",
    );
    refuse("{ \"format\": 1, \"clock\": { \"skew_ppm\": ^500001 } }", "exceeds the maximum");
    refuse("{ \"format\": 1, \"clock\": { \"uptime\": ^\"3153600001s\" } }", "exceeds the maximum");
    refuse("{ \"format\": 1, \"workload\": { \"keys\": ^0 } }", "0 keys");
    refuse(
        "{ \"format\": 1, \"workload\": { \"think_min\": \"2ms\", \"think_max\": ^\"1ms\" } }",
        "shorter",
    );
}

#[test]
fn malformed_steps_are_refused() {
    refuse_step(", { \"at\": \"1s\", ^\"then\": {} }", "unknown field `then`");
    refuse_step(", { \"at\": \"1s\", \"do\": { ^\"explode\": {} } }", "unknown variant `explode`");
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"crash\": { \"node\": \"r0\", ^\"hard\": 1 } } }",
        "unknown field `hard`",
    );
    refuse_step(", { \"at\": \"1s\", \"do\": { \"crash\": ^{} } }", "missing field `node`");
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { ^\"delay-packet\": {} } }",
        "a packet that is `sent`",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"hang-disk\": { \"node\": \"r0\", \"zone\": ^\"Log\" } } }",
        "unknown kind `Log`",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"slow-process\": { \"node\": \"r0\", \"step\": ^\"2d\" } } }",
        "invalid duration",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"request\": ^{ \"from\": \"c0\" } } }",
        "missing field `operation`",
    );
    refuse_step(", ^{ \"do\": { \"heal\": {} } }", "one of `at`, `after` and `settled`");
    refuse_step(
        ", { \"on\": { \"moment\": ^\"sant\" }, \"do\": { \"heal\": {} } }",
        "unknown variant `sant`",
    );
    refuse_step(", { \"settled\": ^\"soon\", \"do\": { \"heal\": {} } }", "unknown variant `soon`");
}

#[test]
fn missing_nodes_are_refused() {
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"crash\": { \"node\": ^\"r5\" } } }",
        "no `r5`: 3 replicas, 2 clients",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"crash\": { \"node\": ^\"leader\" } } }",
        "`leader` does not match any nodes",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"partition\": { \"sides\": [[\"r0\"], [\"r1\", ^\"c2\"]] } } }",
        "no `c2`",
    );
    refuse_step(
        ", { \"on\": { \"moment\": \"booted\", \"node\": ^\"busy-r3\" }, \"do\": { \"heal\": {} } }",
        "no `busy-r3`",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"request\": { \"from\": ^\"c7\", \"operation\": \"get k\" } } }",
        "no `c7`",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"expect\": { \"nodes\": ^\"n5\", \"up\": true } } }",
        "no `n5`",
    );
    refuse_step(
        ", { \"at\": \"1s\", \"do\": { \"expect\": { \"commits\": { \"r0\": 1, ^\"r3\": 1 } } } }",
        "no `r3`",
    );
    refuse(
        "{ \"format\": 1, \"packet_faults\": [{ \"from\": \"r0\", \"to\": ^\"c9\", \"kind\": \"Reply\", \"identity\": 1, \"fault\": \"lost\" }] }",
        "no `c9`",
    );
    refuse(
        "{ \"format\": 1, \"expect\": { \"verdict\": \"pass\", \"states\": [{ \"nodes\": ^\"r4\", \"up\": true }] } }",
        "no `r4`",
    );
}

#[test]
fn impossible_triggers_are_refused() {
    refuse_step(
        ", { \"at\": ^\"6s\", \"do\": { \"heal\": {} } }",
        "never happens: steps end after 5s",
    );
    refuse_step(", { \"after\": ^\"6s\", \"do\": { \"heal\": {} } }", "never happens");
    let on = |on: &str, words: &str| {
        refuse_step(&format!(", {{ \"on\": {on}, \"do\": {{ \"heal\": {{}} }} }}"), words);
        refuse_step(
            &format!(
                ", {{ \"at\": \"1s\", \"do\": {{ \"pause\": {{ \"node\": \"r0\" }} }}, \"until\": {on} }}"
            ),
            words,
        );
    };
    on("{ \"moment\": \"sent\", \"kind\": ^\"Vote\" }", "unknown kind `Vote`");
    on("{ \"moment\": \"event\", \"kind\": ^\"Prepare\" }", "unknown kind `Prepare`");
    on("{ \"moment\": \"booted\", \"kind\": ^\"Started\" }", "unknown kind `Started`");
    on("^{ \"moment\": \"sent\" }", "needs a `kind`");
    on("{ \"moment\": \"booted\", \"nth\": ^0 }", "`nth` starts at 1");
    for about_nothing in [
        "{ \"moment\": \"write-ended\", \"kind\": \"Prepares\", ^\"identity\": 3 }",
        "{ \"moment\": \"event\", \"kind\": \"Ignored\", ^\"identity\": 3 }",
        "{ \"moment\": \"booted\", ^\"identity\": 3 }",
    ] {
        on(about_nothing, "has no identity");
    }
    on(
        "{ \"moment\": \"sent\", \"kind\": \"Prepare\", \"node\": ^\"c0\" }",
        "`c0` never sends a Prepare: only replicas do",
    );
    on(
        "{ \"moment\": \"sent\", \"kind\": \"Reply\", \"node\": \"r0\", \"peer\": ^\"r1\" }",
        "`r1` never receives a Reply: only clients do",
    );
    on(
        "{ \"moment\": \"delivered\", \"kind\": \"Request\", \"node\": ^\"clients\" }",
        "never receives a Request",
    );
    on(
        "{ \"moment\": \"event\", \"kind\": \"Returned\", \"node\": ^\"primary\" }",
        "only clients do",
    );
    on(
        "{ \"moment\": \"write-ended\", \"kind\": \"Headers\", \"node\": ^\"c1\" }",
        "`c1` never writes Headers",
    );
    on("{ \"moment\": \"crashed\", \"node\": \"r0\", ^\"peer\": \"r1\" }", "only packets");
    refuse_step(
        ", { \"at\": \"0ns\", \"do\": { \"lose\": { \"from\": ^\"clients\", \"to\": \"r0\", \"kind\": \"Prepare\", \"identity\": 1 } } }",
        "never sends a Prepare",
    );
    refuse_step(
        ", { \"at\": \"0ns\", \"do\": { \"hold\": { \"from\": \"r0\", \"to\": \"r1\", \"kinds\": [\"Prepare\", ^\"Vote\"] } } }",
        "unknown kind `Vote`",
    );
    refuse_step(
        ", { \"at\": \"0ns\", \"do\": { \"lose-write\": { \"node\": \"r0\", \"zone\": ^\"Tape\" } } }",
        "unknown kind `Tape`",
    );
    refuse_step(
        ", { \"at\": \"0ns\", \"do\": { \"skew\": { \"node\": \"r0\", \"ppm\": ^-2147483648 } } }",
        "exceeds the maximum",
    );
}

#[test]
fn invalid_requests_and_expectations_are_refused() {
    let act = |action: &str, words: &str| {
        refuse_step(&format!(", {{ \"after\": \"0ns\", \"do\": {{ {action} }} }}"), words);
    };
    act(
        "\"request\": { \"from\": \"c0\", \"operation\": ^\"fetch k0\" }",
        "unknown operation `fetch`",
    );
    act(
        "\"request\": { \"from\": \"c0\", \"operation\": ^\"put k x…(8000 bytes)\" }",
        "an operation of",
    );
    act("\"request\": { \"from\": ^\"primary\", \"operation\": \"get k0\" }", "only clients do");
    act("\"expect\": ^{}", "the expectation is empty");
    act("\"expect\": ^{ \"nodes\": \"r0\" }", "no facts about its nodes");
    act("\"expect\": { \"nodes\": ^\"c0\", \"view\": 1 }", "only replicas do");
    act("\"expect\": { \"nodes\": ^\"replicas\", \"answered\": 1 }", "only clients do");
    act("\"expect\": { \"commits\": { ^\"c0\": 1 } }", "only replicas do");
    refuse_step(
        ", { \"after\": \"0ns\", \"do\": { \"expect\": { \"nodes\": \"r0\", \"up\": true } }, ^\"for\": \"1s\" }",
        "`expect` has no duration",
    );
    refuse(
        "{ \"format\": 1, \"expect\": { \"verdict\": \"pass\", \"property\": ^\"agreement\" } }",
        "has no property",
    );
    refuse(
        "{ \"format\": 1, \"expect\": { \"verdict\": \"fail\", \"signature\": ^\"12\" } }",
        "not a signature",
    );
}

#[test]
fn all_errors_are_reported_in_order() {
    let text = "{ \"format\": 1, \"expect\": { \"verdict\": \"pass\", \"property\": \"x\" }, \"network\": { \"loss_ppm\": 2000000 },\n\"steps\": [{ \"at\": \"1s\", \"do\": { \"crash\": { \"node\": \"r9\" } } }] }";
    let errors = file::parse(text, &vsr_sim::system(AnyService::default())).unwrap_err();
    let places: Vec<_> = errors.iter().map(|error| (error.line, error.column)).collect();
    assert_eq!(places, [(1, 59), (1, 91), (2, 52)]);
}

#[test]
fn readable_text_has_one_step_on_a_line_and_no_defaults() {
    let text = r#"{"format": 1, "cluster": {"replicas": 5, "slots": 1024}, "duration": "10s",
        "steps": [{"at": "1s", "do": {"crash": {"node": "r0"}}, "why": "one"},
                  {"at": "2s", "do": {"crash": {"node": "r1"}}, "why": ""}]}"#;
    let system = vsr_sim::system(AnyService::default());
    let expected = r#"{
  "format": 1,
  "seed": 0,
  "cluster": { "replicas": 5 },
  "steps": [
    { "at": "1s", "do": { "crash": { "node": "r0" } }, "why": "one" },
    { "at": "2s", "do": { "crash": { "node": "r1" } } }
  ],
  "expect": { "verdict": "pass" }
}
"#;
    assert_eq!(readable::text_of(&parse(text).unwrap().untyped(), &system), expected);
}

#[test]
fn bootstrap_is_accepted_with_corruption_on_a_minority() {
    for budget in ["nothing", "scattered"] {
        let text =
            format!(r#"{{"format": 1, "cluster": {{"bootstrap": true}}, "budget": "{budget}"}}"#);
        assert!(parse(&text).is_ok(), "{budget}");
    }
}
