//! A user's workflow with the model workload, from a sweep to a regression.
//!
//! This executable is also the server and the client of a small key-value store. The parameter
//! `sync` selects the server's bug:
//!
//! - `yes`: none.
//! - `no`, the default: it does not sync its directory after a rename.
//! - `after-rename`: it syncs a new file only after it has renamed it.
//! - `rewrite`: it rewrites its files in place when it starts.
//! - `until-restart`: it accepts no writes after a restart.

#![expect(clippy::disallowed_methods, reason = "the store is an ordinary program")]

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use test_effort::quick_or_full;

use crate::support::{CALM, Project, exit, guest_command};

const TIMEOUT: Option<Duration> = Some(Duration::from_secs(1));

/// Keeps each register in a file. With `STORE_BACKEND`, it forwards requests to that address
/// instead.
#[test_kind::program]
fn server() {
    let Ok(sync) = std::env::var("STORE_SYNC") else { return };
    let is_restarted = File::create_new("started").is_err();
    if sync == "rewrite" {
        for key in ["k0", "k1"] {
            let Ok(value) = fs::read(key) else { continue };
            fs::write(key, value).and_then(|()| File::open(key)?.sync_all()).unwrap();
        }
    }
    let serve = |mut stream: TcpStream| -> io::Result<()> {
        stream.set_read_timeout(TIMEOUT)?;
        let mut line = String::new();
        BufReader::new(&stream).read_line(&mut line)?;
        if let Ok(address) = std::env::var("STORE_BACKEND") {
            let mut backend = TcpStream::connect(address)?;
            backend.write_all(line.as_bytes())?;
            return stream.write_all(io::read_to_string(backend)?.as_bytes());
        }
        let request: Value = serde_json::from_str(&line)?;
        let key = request["key"].as_str().unwrap();
        if request["f"] == "write" {
            if sync == "until-restart" && is_restarted {
                return Ok(());
            }
            fs::write("new", request["value"].to_string())?;
            let file = File::open("new")?;
            if sync == "after-rename" {
                fs::rename("new", key)?;
                file.sync_all()?;
            } else {
                file.sync_all()?;
                fs::rename("new", key)?;
            }
        }
        if sync != "no" {
            File::open(".")?.sync_all()?;
        }
        let value = fs::read_to_string(key).ok().and_then(|value| value.parse::<i64>().ok());
        writeln!(stream, "{}", json!(value))
    };
    let host = std::env::var("STORE_HOST").unwrap_or_else(|_| "0.0.0.0".to_owned());
    for stream in TcpListener::bind((host, 7000)).unwrap().incoming() {
        stream.and_then(serve).ok();
    }
}

#[test_kind::program]
fn client() {
    if std::env::var("STORE_SYNC").is_err() {
        return;
    }
    let ask = |request: String| -> io::Result<Value> {
        let mut stream = TcpStream::connect("store:7000")?;
        stream.set_read_timeout(TIMEOUT)?;
        stream.write_all((request + "\n").as_bytes())?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    };
    for request in io::stdin().lines() {
        let reply = match ask(request.unwrap()) {
            Ok(value) => json!({"outcome": "ok", "value": value}),
            Err(error) => json!({"outcome": "unknown", "error": error.to_string()}),
        };
        // The test harness may have left a line unfinished.
        writeln!(io::stdout(), "\n{reply}").unwrap();
    }
}

pub(crate) fn store(name: &str) -> Project {
    let server = guest_command("store::server");
    let client = guest_command("store::client");
    let file = format!(
        "[parameters]\nsync = 'no'\n[environment]\nSTORE_SYNC = '{{sync}}'\n\
         [machines.store]\nrun = '{server}'\nready = {{ port = 7000 }}\n\
         [workload.model]\nclient = '{client}'\ntype = 'register'\nclients = 2\nrequests = 20\n"
    );
    Project::new(name, &file)
}

#[test]
fn sweep_finds_a_missing_sync_and_its_regression_passes_with_the_fix() {
    let project = store("sweep");
    let faults = quick_or_full(" --only-faults power-loss", "");
    let found = project.run(&format!("sweep --seeds 0..60 --max-failures 1 --jobs 1{faults}"));
    found.has(exit::BAD_HISTORY, &["store crashes (power loss", "no order explains"]);
    let shrunk = project.run("shrink latest --out kept.json --format json").record();
    assert_eq!(shrunk["faults"], 1, "{shrunk}");
    assert!(shrunk["requests"].as_u64() <= Some(3), "{shrunk}");
    project.run("replay latest --exact").has(exit::BAD_HISTORY, &["as recorded"]);
    project.run("replay kept.json --set sync=yes").exits(exit::OK);
    let seeds = quick_or_full(10, 30);
    project
        .run(&format!("--set sync=yes sweep --seeds 0..{seeds} --jobs 1 --out fixed"))
        .has(exit::OK, &[&format!("{seeds} passed")]);

    let failures = fs::read_dir(project.directory.join("target/protosim/latest/failures")).unwrap();
    let history = failures.flatten().next().unwrap().path().join("history.jsonl");
    project.run(&format!("check --initial absent {}", history.display())).exits(exit::BAD_HISTORY);
    project.append_config("# edited");
    project.run("replay latest").has(exit::BAD_HISTORY, &["changed     protosim.toml"]);
}

#[test]
fn shrinker_removes_a_request_that_only_triggers_a_fault() {
    // Any restart fails, because `ls` then lists a file.
    let project = store("trigger");
    let file = project.read("protosim.toml").replace("::server::program'", "::server::program\"'");
    let run = "forbid = ['^started']\nrun = 'sh -c \"ls; exec ";
    project.write("protosim.toml", file.replace("run = '", run));
    let write =
        |at| json!({"at": at, "do": {"request": {"from": "c0", "operation": "write k0 7"}}});
    let on = json!({"moment": "event", "kind": "CrashPoint"});
    let kill = json!({"at": "3s", "on": on, "do": {"kill": {"node": "store"}}, "for": "1ms"});
    let steps = [write("1s"), write("2s"), write("3s"), kill];
    project.write("steps.json", json!({"format": 1, "steps": steps}).to_string());
    let shrunk = project.run("shrink steps.json --out kept.json --format json").record();
    assert!(shrunk["faults"] == 1 && shrunk["requests"] == 0, "{shrunk}");
}

#[test]
fn report_shows_the_request_that_a_stop_interrupts() {
    // The failure itself names no request, and later requests follow the interrupted one.
    let project = store("interrupted");
    project.append_config("[checks.fails]\ncommand = 'false'");
    let request =
        |at, text| json!({"at": at, "do": {"request": {"from": "c0", "operation": text}}});
    let sync = json!({"moment": "event", "kind": "Syncing"});
    let kill = json!({"on": sync, "do": {"kill": {"node": "store"}}, "for": "1s"});
    let steps =
        [kill, request("10ms", "write k0 7"), request("3s", "read k1"), request("4s", "read k1")];
    let steps = steps.map(|step| step.to_string()).join(",");
    let output = project.run_steps(&steps, "");
    output.has(exit::SAFETY, &[r#"store ← c0 `{"f":"write""#]);

    // The same with a database behind the server.
    let file = project.read("protosim.toml");
    let run = file.lines().find(|line| line.starts_with("run")).unwrap();
    let db =
        format!("environment.STORE_BACKEND = 'db:7000'\n[machines.db]\n{run}\n[workload.model]");
    project.write("protosim.toml", file.replace("[workload.model]", &db));
    let output = project.run_steps(&steps.replace("store", "db"), "");
    for hop in ["store ← c0", "db ← store"] {
        assert!(
            output.text.lines().any(|line| line.contains(hop) && line.contains("write")),
            "{}",
            output.text
        );
    }
}

#[test]
fn report_names_a_server_that_listens_on_loopback() {
    let project = store("loopback");
    let host = "[environment]\nSTORE_HOST = '127.0.0.1'";
    project.edit_config("[environment]", host);
    project.run(CALM).has(exit::NO_PROGRESS, &["7000 of store is open only on loopback"]);
}

#[test_kind::slow]
fn sweep_finds_a_loss_during_recovery() {
    let found = store("recovery").run("--set sync=rewrite sweep --seeds 0..100 --max-failures 1");
    found.has(exit::BAD_HISTORY, &["store crashes (power loss"]);
}

#[test_kind::slow]
fn explore_cuts_the_power_after_each_call_and_during_the_recovery() {
    let project = store("explore");
    let write = |at, value| {
        let request =
            format!(r#"{{"request": {{"from": "c0", "operation": "write k0 {value}"}}}}"#);
        format!(r#"{{"at": "{at}", "do": {request}}}"#)
    };
    let steps = format!("{}, {}", write("1ms", 1), write("100ms", 2));
    let workload = r#""workload": {"requests": 0}"#;
    project.write("base.json", format!(r#"{{"format": 1, {workload}, "steps": [{steps}]}}"#));
    let explore = |sync, faults| {
        let flags = "--durability --base base.json --max-failures 1 --jobs 1";
        project.run(&format!("--set sync={sync} explore {flags} --faults {faults}"))
    };
    explore("yes", 1).has(exit::OK, &["1 power loss", "all of them"]);
    explore("after-rename", 1)
        .has(exit::BAD_HISTORY, &["(power loss after `rename` of /data/new)"]);
    explore("rewrite", 1).exits(exit::OK);
    explore("rewrite", 2).has(exit::BAD_HISTORY, &["(power loss after `openat` of /data/k0)"]);

    // With a single write, no call changes a file after the reply.
    let steps = write("1ms", 1);
    project.write("base.json", format!(r#"{{"format": 1, {workload}, "steps": [{steps}]}}"#));
    explore("no", 1).has(exit::BAD_HISTORY, &["is undone"]);
}

#[test]
fn bit_rot_must_not_change_an_answer() {
    let request = |at, operation| {
        format!(
            r#"{{"at": "{at}", "do": {{"request": {{"from": "c0", "operation": "{operation}"}}}}}}"#
        )
    };
    let bit_rot = r#"{"at": "1s", "do": {"bit-rot": {"node": "store"}}}"#;
    let steps =
        format!("{}, {bit_rot}, {}", request("1ms", "write k0 7"), request("2s", "read k0"));
    store("bit-rot")
        .run_steps(&steps, "--set sync=yes")
        .has(exit::BAD_HISTORY, &["finds that /data/k0 has"]);
}

#[test]
fn server_may_refuse_to_work_after_bit_rot() {
    let script = "test -e data || echo 1 > data; sync; while cmp -s data good; do sleep 0.1; done";
    let file = format!("[machines.db]\nrun = '{script}'\nfiles = {{ good = \"1\\n\" }}");
    let steps = r#"{"at": "1s", "do": {"bit-rot": {"node": "db"}}}"#;
    let expected = ["db finds that /data/data has", "exits with code 0", "did not check progress"];
    Project::new("refusal", &file).run_steps(steps, "--trace grid").has(exit::OK, &expected);
}

#[test_kind::slow]
fn store_that_only_reads_after_a_restart_has_not_recovered() {
    let arguments =
        "--set sync=until-restart sweep --seeds 0..40 --max-failures 1 --shrink-limit 0s";
    store("read-only").run(arguments).has(exit::NO_PROGRESS, &["c0 gets no result for `write k0 "]);
}

#[test_kind::slow]
fn cold_runs_equal_those_from_a_snapshot() {
    let project = store("cold");
    // On a busy computer, stderr has notes on slow runs.
    let hashes =
        |options| project.shell(&format!("$PROTOSIM hashes --seeds 0..30 {options} 2>/dev/null"));
    assert_eq!(hashes("").exits(exit::OK).text, hashes("--cold").text);
}

#[test]
fn run_writes_its_calls_packets_and_files() {
    let project = store("capture");
    let write = r#"{"at": "1ms", "do": {"request": {"from": "c0", "operation": "write k1 77"}}}"#;
    let hash = |flags| project.run_steps(write, flags).exits(exit::OK).trace_hash();
    assert_eq!(hash("--format json"), hash("--format json --strace calls --pcap pcap --files at"));
    assert!(
        project
            .read("calls")
            .lines()
            .any(|line| line.contains(" store ") && line.contains("fsync("))
    );
    assert!(project.read("pcap").contains(r#""value":77"#));
    assert_eq!(project.read("at/store/data/k1"), "77");
}

#[test]
fn mutate_shows_that_the_test_notices_lost_disks() {
    let output = store("mutate")
        .run("--set sync=yes mutate --seeds 0..2 --only-faults power-loss --format json");
    let line = output.text.lines().find(|line| line.contains("loses the whole disk"));
    assert!(line.expect(&output.text).contains("noticed"), "{}", output.text);
}

#[test]
fn server_may_stop_after_an_error_of_its_disk() {
    let script = "while echo 1 > data && sync data; do sleep 0.1; done";
    let project = Project::new("disk", &format!("[machines.db]\nrun = '{script}'"));
    let steps = r#"{"at": "1s", "do": {"write-error": {"node": "db"}}, "for": "1s"}"#;
    let expected = ["fails with EIO", "exits with code 0", "db is ready"];
    project.run_steps(steps, "--trace grid").has(exit::OK, &expected);
}

#[test_kind::program]
fn aborts() {
    if std::env::var("STORE_SYNC").is_ok() {
        std::process::abort();
    }
}

#[test]
fn crash_has_a_backtrace() {
    let project = store("crash");
    project.edit_config("::server", "::aborts");
    project
        .run("run --seed 0")
        .has(exit::CRASH, &["is killed by SIGABRT", "Stack trace of", "aborts"]);
}

#[test_kind::program]
fn spins() {
    static IS_SET: AtomicBool = AtomicBool::new(false);
    if std::env::var("STORE_SYNC").is_ok() {
        std::thread::spawn(|| {
            std::thread::sleep(Duration::from_millis(1));
            IS_SET.store(true, Ordering::Relaxed);
        });
        while !IS_SET.load(Ordering::Relaxed) {
            std::hint::spin_loop();
        }
    }
}

#[test]
fn failure_records_its_spin_loops() {
    let project = store("spin");
    project.edit_config("::server", "::spins");
    project.run("run --seed 0").has(exit::CRASH, &["exits with code 0"]);
    project.run("shrink latest --out kept.json").exits(exit::CRASH);
    let kept = project.read("kept.json");
    assert!(kept.contains("spin_loops"), "{kept}");
    project.run("replay latest --exact").has(exit::CRASH, &["as recorded"]);
    // The loop of another file would be in the middle of an instruction.
    let mut other: Value = serde_json::from_str(&kept).unwrap();
    let known = &mut other["cluster"]["spin_loops"][0];
    known["hash"] = json!("0");
    known["offset"] = json!(known["offset"].as_u64().unwrap() + 1);
    project.write("other.json", other.to_string());
    project.run("replay other.json").has(exit::CRASH, &["exits with code 0"]);
}

#[test]
fn pass_says_why_it_sent_fewer_requests_than_asked_for() {
    let project = store("unsent");
    project.append_config("duration = '50ms'");
    for command in [CALM, "sweep --seeds 0..1 --profile calm"] {
        let output = project.run(&format!("{command} --requests 100000"));
        output.has(exit::OK, &["of 100,000 requests", "raise `duration`"]);
    }
    project.run(&format!("{CALM} --requests 2")).exits(exit::OK).lacks("not sent");
}
