//! `protosim maelstrom`. This executable is also a node for all workloads.

#![expect(clippy::disallowed_methods, reason = "the node is an ordinary program")]

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use crate::{Done, Project};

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
        "read" if std::env::args().any(|it| it == "broadcast") => {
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
                logs[key] =
                    json!(log.filter(|it| Some(it.0) >= first.as_u64()).collect::<Vec<_>>());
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
    fn serve(&mut self, place: &str, work: impl Fn(&mut Value) -> Value) -> Value {
        if place.ends_with("file") {
            let mut state =
                serde_json::from_slice(&fs::read("state").unwrap_or_default()).unwrap_or_default();
            let reply = work(&mut state);
            fs::write("new", state.to_string()).unwrap();
            let sync =
                |path| (place == "synced-file").then(|| File::open(path).unwrap().sync_all());
            sync("new");
            fs::rename("new", "state").unwrap();
            sync(".");
            return reply;
        }
        loop {
            let old = self.ask(place, &json!({"type": "read", "key": 0}))["value"].clone();
            let mut new = old.clone();
            let reply = work(&mut new);
            let mut cas = json!({"type": "cas", "key": 0, "from": old, "to": new});
            cas["create_if_not_exists"] = true.into();
            if new == old || self.ask(place, &cas)["type"] == "cas_ok" {
                return reply;
            }
        }
    }
}

#[test]
#[ignore = "a program for the simulated machines"]
fn node() {
    let Ok(place) = std::env::var("PLACE") else { return };
    let is_counter = std::env::args().any(|it| it.ends_with("counter"));
    let output = File::options().write(true).open("/dev/fd/3").unwrap();
    let mut node = Node { name: Value::Null, output, requests: VecDeque::new() };
    loop {
        let message = node.requests.pop_front().unwrap_or_else(Node::receive);
        let request = &message["body"];
        node.name = message["dest"].clone();
        let mut reply = node.serve(&place, |state| apply(state, request, is_counter));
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
    project.write("node", format!("#!/bin/sh\n{script}\n"));
    fs::set_permissions(project.0.join("node"), fs::Permissions::from_mode(0o755)).unwrap();
    project
}

/// Tests [`node`] with its state in `place`.
fn run(place: &str, workload: &str, more: &str) -> (Project, Done) {
    let script = r#"PLACE=$2 exec "$1" --ignored --exact maelstrom::node "$3" 3>&1 >&2"#;
    let project = with_script(&format!("{place}-{workload}"), script);
    let program = std::env::current_exe().unwrap();
    let options = format!("-w {workload} --bin node --time-limit 2 --rate 20 {more}");
    let done = project
        .run(&format!("maelstrom test {options} -- {} {place} {workload}", program.display()));
    (project, done)
}

#[test]
fn each_workload_passes_a_right_node_and_fails_a_wrong_one() {
    let sweep = "--node-count 2 --concurrency 2n --test-count 2 --jobs 1 --count-failures";
    run("file", "echo", sweep).1.has(0, &["82 of 82 ok", "0.00 between servers, 2.00 in all"]);
    for (workload, property) in WORKLOADS {
        run("lin-kv", workload, &format!("{sweep} --availability total")).1.has(0, &[]);
        run("file", workload, sweep).1.has(11, &[property, "2 failed"]);
    }
}

#[test]
fn sequential_store_has_stale_reads() {
    let sweep = "--node-count 2 --test-count 2 --jobs 1 --count-failures --consistency-models";
    run("seq-kv", "txn-list-append", &format!("{sweep} strong-session-serializable")).1.has(0, &[]);
    run("seq-kv", "txn-list-append", &format!("{sweep} strict-serializable")).1.has(11, &[]);
}

#[test]
fn only_servers_have_latency() {
    let (_, done) = run("lin-kv", "lin-kv", "--node-count 1 --latency 10 --seed 1");
    done.has(0, &["lin-kv: linearizable", "maximum 40.2 ms"]);
}

#[test]
fn power_loss_is_found_shrunk_and_replayed() {
    let sweep = "--node-count 1 --nemesis-interval 0.5 --test-count 4 --jobs 1 --nemesis";
    run("file", "broadcast", &format!("{sweep} kill,pause,clock")).1.has(0, &[]);
    run("synced-file", "broadcast", &format!("{sweep} power-loss")).1.has(0, &[]);
    let (project, done) = run("file", "broadcast", &format!("{sweep} power-loss --max-failures 1"));
    done.has(11, &["but the final read in operation", "sends broadcast_ok {", "Shrunk from"]);
    let mut lines = done.1.lines().map(str::trim);
    let command = lines.find_map(|line| line.strip_prefix("reproduce   protosim ")).unwrap();
    project.run(command).has(11, &["n0 crashes (power loss)"]);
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
        ("echo hello".to_owned(), 13, "Logs belong on stderr"),
        (":".to_owned(), 12, "has not flushed a reply to `init`"),
        (reply("c100", r#""type":"ok""#), 13, "its `type` must be `init_ok`"),
        (after_init("n7", r#""type":"hello""#), 13, "no node is named `n7`"),
        (after_init("c0", r#""type":"echo_ok","echo":1"#), 13, "its `echo` must be that of"),
        (after_init("c0", r#""type":"error","code":11"#), 11, "0 of 1 requests succeeded"),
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
    let done = project.run("maelstrom --bin node --node-count 1 --time-limit 1 --seed 1");
    done.has(12, &["requests-answered", "from any node: no reply within 1s"]);
}

#[test]
fn bad_options_are_refused() {
    let project = with_script("options", "");
    project.write(
        "steps.json",
        r#"{"format": 1, "steps": [{"at": "1s", "do": {"kill": {"node": "r5"}}}]}"#,
    );
    for (options, text) in [
        ("-w echo", "--bin <FILE>"),
        ("--bin missing", "--bin: cannot read missing"),
        ("--bin steps.json", "is neither an ELF executable nor a script"),
        ("--bin missing –-nemesis partition", "`–-nemesis` has a long dash"),
        ("--bin node -w queue", "possible values: echo, unique-ids"),
        ("--bin node --concurrency 30n", "expected 1 to 96 clients"),
        ("--bin node --rate 1e3", "expected a number such as"),
        ("--bin node --rate 100000", "at most 500000 requests"),
        ("--bin node --nodes a,lin-kv", "the name `lin-kv` is taken"),
        ("--bin node --consistency-models best", "protosim checks read-uncommitted"),
        ("--bin node --nemesys kill", "unexpected argument '--nemesys'"),
        ("--bin node run steps.json", "`services` belongs to the simulator, and never fails"),
    ] {
        project.run(&format!("maelstrom {options}")).has(2, &[text]);
    }
}
