//! `protosim maelstrom`. This executable is also a node for all workloads.

#![expect(clippy::disallowed_methods, reason = "the node is an ordinary program")]

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write as _};

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::support::{Output, Project, exit};

/// Each workload with the property that nodes violate if they share nothing.
const WORKLOADS: [(&str, &str); 9] = [
    ("unique-ids", "unique"),
    ("broadcast", "eventually consistent"),
    ("g-set", "eventually consistent"),
    ("g-counter", "eventually consistent"),
    ("pn-counter", "eventually consistent"),
    ("kafka", "ordered and complete"),
    ("lin-kv", "linearizable"),
    ("txn-list-append", "strict serializable"),
    ("txn-rw-register", "strict serializable"),
];

/// Appends to a list, which may be `null`. Returns its length.
fn push(list: &mut Value, item: Value) -> usize {
    let items: Vec<_> = list.as_array().into_iter().flatten().cloned().chain([item]).collect();
    *list = json!(items);
    items.len()
}

/// Carries out a request of any workload. Returns the fields of the reply.
fn apply(state: &mut Value, request: &Value, is_counter: bool) -> Value {
    let value = &mut state[request["key"].to_string()];
    match request["type"].as_str().unwrap() {
        "echo" => return json!({"echo": request["echo"]}),
        "generate" => return json!({"id": push(value, Value::Null)}),
        "broadcast" => drop(push(&mut state["messages"], request["message"].clone())),
        "add" if is_counter => {
            *value = json!(value.as_i64().unwrap_or(0) + request["delta"].as_i64().unwrap());
        }
        "add" => drop(push(value, request["element"].clone())),
        "read" if is_counter => return json!({"value": value.as_i64().unwrap_or(0)}),
        "read" if std::env::args().any(|argument| argument == "broadcast") => {
            return json!({"messages": state["messages"]});
        }
        "read" => return json!({"value": value}),
        "write" => *value = request["value"].clone(),
        "cas" if *value == request["from"] => *value = request["to"].clone(),
        "cas" => return json!({"type": "error", "code": 22}),
        "send" => return json!({"offset": push(value, request["msg"].clone())}),
        "poll" => {
            let mut logs = json!({});
            for (key, first) in request["offsets"].as_object().unwrap() {
                let log = (1..).zip(state[json!(key).to_string()].as_array().into_iter().flatten());
                logs[key] = json!(
                    log.filter(|(offset, _)| Some(*offset) >= first.as_u64()).collect::<Vec<_>>()
                );
            }
            return json!({"msgs": logs});
        }
        "list_committed_offsets" => return json!({"offsets": {}}),
        "txn" => {
            let mut txn = request["txn"].clone();
            for access in txn.as_array_mut().unwrap() {
                let value = &mut state[access[1].to_string()];
                match access[0].as_str().unwrap() {
                    "r" => access[2] = value.clone(),
                    "w" => *value = access[2].clone(),
                    _ => drop(push(value, access[2].clone())),
                }
            }
            return json!({"txn": txn});
        }
        _ => {}
    }
    json!({})
}

struct Node {
    name: Value,
    /// The test harness has stdout, so the script `node` has moved it.
    output: File,
    requests: VecDeque<Value>,
}

impl Node {
    fn send(&mut self, dest: &Value, body: &Value) {
        let line = format!("{}\n", json!({"src": self.name, "dest": dest, "body": body}));
        self.output.write_all(line.as_bytes()).unwrap();
    }

    fn receive() -> Value {
        serde_json::from_str(&io::stdin().lines().next().unwrap().unwrap()).unwrap()
    }

    fn ask(&mut self, service: &str, body: &Value) -> Value {
        self.send(&json!(service), body);
        loop {
            let message = Self::receive();
            if message["src"] == service {
                return message["body"].clone();
            }
            self.requests.push_back(message);
        }
    }

    /// Works with the state in a service, or in a file.
    fn serve(&mut self, storage: &str, work: impl Fn(&mut Value) -> Value) -> Value {
        if storage.ends_with("file") {
            let mut state =
                serde_json::from_slice(&fs::read("state").unwrap_or_default()).unwrap_or_default();
            let reply = work(&mut state);
            fs::write("new", state.to_string()).unwrap();
            let sync = |path| {
                if storage == "synced-file" {
                    File::open(path).unwrap().sync_all().unwrap();
                }
            };
            sync("new");
            fs::rename("new", "state").unwrap();
            sync(".");
            return reply;
        }
        loop {
            let old = self.ask(storage, &json!({"type": "read", "key": 0}))["value"].clone();
            let mut new = old.clone();
            let reply = work(&mut new);
            let mut cas = json!({"type": "cas", "key": 0, "from": old, "to": new});
            cas["create_if_not_exists"] = true.into();
            if new == old || self.ask(storage, &cas)["type"] == "cas_ok" {
                return reply;
            }
        }
    }
}

#[test_kind::program]
fn node() {
    let Ok(storage) = std::env::var("STORAGE") else { return };
    let is_counter = std::env::args().any(|argument| argument.ends_with("counter"));
    let output = File::options().write(true).open("/dev/fd/3").unwrap();
    let mut node = Node { name: Value::Null, output, requests: VecDeque::new() };
    loop {
        let message = node.requests.pop_front().unwrap_or_else(Node::receive);
        let request = &message["body"];
        node.name = message["dest"].clone();
        let mut reply = node.serve(&storage, |state| apply(state, request, is_counter));
        if reply["type"].is_null() {
            reply["type"] = json!(format!("{}_ok", request["type"].as_str().unwrap()));
        }
        reply["in_reply_to"] = request["msg_id"].clone();
        node.send(&message["src"], &reply);
    }
}

/// A directory in which `node` is this script.
fn with_script(name: &str, script: &str) -> Project {
    let project = Project::empty(name);
    project.write_executable("node", format!("#!/bin/sh\n{script}\n"));
    project
}

struct NodeTest {
    project: Project,
    output: Output,
}

/// Tests [`node`] with its state in `storage`: a `file` or `synced-file` of its own, or one of
/// Maelstrom's shared services, such as `lin-kv`.
fn run(storage: &str, workload: &str, more: &str) -> NodeTest {
    let script = r#"STORAGE=$2 exec "$1" --ignored --exact maelstrom::node::program "$3" 3>&1 >&2"#;
    let project = with_script(&format!("{storage}-{workload}"), script);
    let program = std::env::current_exe().unwrap();
    let options = format!("-w {workload} --bin node --time-limit 2 --rate 20 {more}");
    let output = project
        .run(&format!("maelstrom test {options} -- {} {storage} {workload}", program.display()));
    NodeTest { project, output }
}

#[test_kind::slow]
fn each_workload_passes_a_right_node_and_fails_a_wrong_one() {
    let sweep = "--node-count 2 --concurrency 2n --test-count 2 --jobs 1 --count-failures";
    run("file", "echo", sweep)
        .output
        .has(exit::OK, &["82 of 82 ok", "0.00 between servers, 2.00 in all"]);
    for (workload, property) in WORKLOADS {
        run("lin-kv", workload, &format!("{sweep} --availability total")).output.exits(exit::OK);
        run("file", workload, sweep).output.has(exit::BAD_HISTORY, &[property, "2 failed"]);
    }
}

#[test]
fn sequential_store_has_stale_reads() {
    let sweep = "--node-count 2 --test-count 2 --jobs 1 --count-failures --consistency-models";
    run("seq-kv", "txn-list-append", &format!("{sweep} strong-session-serializable"))
        .output
        .exits(exit::OK);
    run("seq-kv", "txn-list-append", &format!("{sweep} strict-serializable"))
        .output
        .exits(exit::BAD_HISTORY);
}

#[test]
fn only_servers_have_latency() {
    let NodeTest { output, .. } = run("lin-kv", "lin-kv", "--node-count 1 --latency 10 --seed 1");
    output.has(exit::OK, &["lin-kv: linearizable", "maximum 40.2 ms"]);
}

#[test]
fn power_loss_is_found_shrunk_and_replayed() {
    let sweep = "--node-count 1 --nemesis-interval 0.5 --test-count 4 --jobs 1 --nemesis";
    run("file", "broadcast", &format!("{sweep} kill,pause,clock")).output.exits(exit::OK);
    run("synced-file", "broadcast", &format!("{sweep} power-loss")).output.exits(exit::OK);
    let NodeTest { project, output } =
        run("file", "broadcast", &format!("{sweep} power-loss --max-failures 1"));
    output.has(
        exit::BAD_HISTORY,
        &["but the final read in operation", "sends broadcast_ok {", "Shrunk from"],
    );
    let mut lines = output.text.lines().map(str::trim);
    let command = lines.find_map(|line| line.strip_prefix("reproduce   protosim ")).unwrap();
    project.run(command).has(exit::BAD_HISTORY, &["n0 crashes (power loss)"]);
}

#[test]
fn killed_node_gets_its_backlog_but_only_a_power_loss_repeats_the_topology() {
    let script = r#"while read -r line; do
        field() { expr "$line" : ".*\"$1\":\"\{0,1\}\([a-z0-9]*\)"; }
        echo "got $(field type)" >&2
        body="\"type\":\"$(field type)_ok\",\"in_reply_to\":$(field msg_id)"
        test "$(field type)" = read && body="$body,\"messages\":[]"
        echo "{\"src\":\"n0\",\"dest\":\"$(field src)\",\"body\":{$body}}"
    done"#;
    let project = with_script("restarts", script);
    let received = |fault: &str| {
        let steps = format!(
            r#"{{"at": "1s", "do": {fault}, "for": "1s"}},
            {{"at": "1.5s", "do": {{"request": {{"from": "c0", "operation": "read {{}} from n0"}}}}}}"#
        );
        project.write("steps.json", format!(r#"{{"format": 1, "steps": [{steps}]}}"#));
        project.run("maelstrom -w broadcast --bin node --node-count 1 run steps.json --logs logs");
        let logs = project.read("logs");
        let types = logs.lines().filter_map(|line| Some(line.split_once(" got ")?.1.to_owned()));
        Vec::from_iter(types.take(4)).join(" ")
    };
    assert_eq!(received(r#"{"kill": {"node": "n0"}}"#), "init topology init read");
    assert!(
        project.read("logs").lines().any(|line| line.starts_with("2.") && line.ends_with("read"))
    );
    assert_eq!(received(r#"{"power-loss": {"node": "n0"}}"#), "init topology init topology");
}

#[test]
fn failure_after_a_kill_says_that_the_topology_is_not_repeated() {
    let script = r#"while read -r line; do
        field() { expr "$line" : ".*\"$1\":\"\{0,1\}\([a-z0-9]*\)"; }
        case $(field type) in init) ;; topology) known=1 ;; *) test "$known" || exit 1 ;; esac
        body="\"type\":\"$(field type)_ok\",\"in_reply_to\":$(field msg_id),\"messages\":[]"
        echo "{\"src\":\"n0\",\"dest\":\"$(field src)\",\"body\":{$body}}"
    done"#;
    let project = with_script("forgetful", script);
    let steps = r#"{"at": "1s", "do": {"kill": {"node": "n0"}}, "for": "1s"},
        {"at": "3s", "do": {"request": {"from": "c0", "operation": "read {} from n0"}}}"#;
    project.write("steps.json", format!(r#"{{"format": 1, "steps": [{steps}]}}"#));
    project
        .run("maelstrom -w broadcast --bin node --node-count 1 run steps.json")
        .has(exit::CRASH, &["no second `topology`", "`node_ids`"]);
}

#[test]
fn mistakes_in_the_protocol_are_named() {
    let reply = |dest: &str, body: &str| {
        format!(
            r#"read line; echo '{{"src":"n0","dest":"{dest}","body":{{"in_reply_to":1,{body}}}}}'"#
        )
    };
    let init = reply("c100", r#""type":"init_ok""#);
    let after_init = |dest, body| format!("{init}; {}", reply(dest, body));
    for (script, code, text) in [
        ("echo hello".to_owned(), exit::CRASH, "Logs belong on stderr"),
        (":".to_owned(), exit::NO_PROGRESS, "has not flushed a reply to `init`"),
        (reply("c100", r#""type":"ok""#), exit::CRASH, "its `type` must be `init_ok`"),
        (after_init("n7", r#""type":"hello""#), exit::CRASH, "no node is named `n7`"),
        (
            after_init("c0", r#""type":"echo_ok","echo":1"#),
            exit::CRASH,
            "its `echo` must be that of",
        ),
        (
            after_init("c0", r#""type":"error","code":11"#),
            exit::BAD_HISTORY,
            "0 of 1 requests succeeded",
        ),
    ] {
        let project = with_script("protocol", &format!("{script}; while read line; do :; done"));
        let command =
            "maelstrom -w echo --bin node --node-count 1 --time-limit 1 --rate 1 --seed 1";
        project.run(command).has(code, &[text]);
    }
}

#[test]
fn node_that_refuses_all_work_does_not_pass() {
    let init = r#"echo '{"src":"n0","dest":"c100","body":{"type":"init_ok","in_reply_to":1}}'"#;
    let project = with_script("silent", &format!("read line; {init}; while read line; do :; done"));
    let output = project.run("maelstrom --bin node --node-count 1 --time-limit 1 --seed 1");
    output.has(exit::NO_PROGRESS, &["requests-answered", "from any node: no reply within 1s"]);
}

#[test]
fn bad_options_are_refused() {
    let project = with_script("options", "");
    project.write(
        "steps.json",
        r#"{"format": 1, "steps": [{"at": "1s", "do": {"kill": {"node": "r5"}}}]}"#,
    );
    let mut errors = String::new();
    for options in [
        "-w echo",
        "--bin missing",
        "--bin steps.json",
        "--bin missing –-nemesis partition",
        "--bin node -w queue",
        "--bin node --concurrency 30n",
        "--bin node --rate 1e3",
        "--bin node --rate 100000",
        "--bin node --nodes a,lin-kv",
        "--bin node --consistency-models best",
        "--bin node --nemesys kill",
        "--bin node run steps.json",
    ] {
        errors += &project.run(&format!("maelstrom {options}")).error_for(options);
    }
    assert_snapshot!(errors);
}

/// Tests a node that counts its requests, and whose replies have this type.
fn generate_ids(reply: &str) -> Output {
    let script = format!(
        r#"read line; echo '{{"src":"n0","dest":"c100","body":{{"in_reply_to":1,"type":"init_ok"}}}}'
        while read line; do
            n=$((n + 1))
            echo '{{"src":"n0","dest":"c0","body":{{"in_reply_to":'$n',"id":'$n',"type":"{reply}"}}}}'
        done"#
    );
    with_script("ids", &script)
        .run("maelstrom -w unique-ids --bin node --node-count 1 --time-limit 1 --rate 1 --seed 1")
}

#[test]
fn report_of_a_pass() {
    let output = generate_ids("generate_ok");
    assert_snapshot!(output.exits(exit::OK).redacted());
}

#[test]
fn report_of_a_wrong_reply() {
    assert_snapshot!(generate_ids("ok").exits(exit::CRASH).redacted());
}
