//! A shell and gdb at a moment of a run.

use std::io::{BufRead as _, BufReader};

use crate::support::{Output, Project, exit};

const CALM_SCENARIO: &str = r#"{"format": 1, "duration": "8s", "steps": []}"#;

/// Replays the latest failure with a gdb server on the machine `bank`, and attaches with the
/// command that the replay prints. `script` has gdb's commands, separated by `; `.
pub(crate) fn run_gdb(project: &Project, options: &str, script: &str) -> Output {
    run_gdb_on(project, "bank", options, script)
}

pub(crate) fn run_gdb_on(project: &Project, machine: &str, options: &str, script: &str) -> Output {
    let mut server = project.spawn(&format!("$PROTOSIM replay latest --gdb {machine} {options}"));
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines().map(Result::unwrap);
    let gdb = lines.find(|line| line.starts_with("  gdb ")).unwrap();

    project.write("target/script", script.replace("; ", "\n"));
    let output = project.shell(&format!("timeout -s KILL 300 {gdb} -nx -batch -x target/script"));

    let rest: String = lines.collect();
    if options.is_empty() {
        assert!(rest.contains("as recorded"), "debugging has changed the run: {rest}");
    }
    server.wait().unwrap();
    output
}

/// A machine `db` that appends a line to the file `log` every second.
fn ticking() -> Project {
    let run = "while sleep 1; do echo tick >> log; done";
    let project = Project::new("ticks", &format!("[machines.db]\nrun = '{run}'"));
    project.write("calm.json", CALM_SCENARIO);
    project
}

#[test]
fn shell_has_a_terminal_and_time_passes_only_in_commands() {
    let script = "tty\n: > log\necho lines $(wc -l < log)\nsleep 2\necho lines $(wc -l < log)\n";
    let output =
        ticking().shell_with_input("$PROTOSIM replay calm.json --at 1500ms --exec db", script);
    output.has_in_order(&["db$ tty", "/dev/pts/0", "lines 0", "lines 2", "ends at 3.5"]);
}

#[test]
fn shell_leaves_the_run_as_it_was() {
    let project = ticking();
    let replay = "$PROTOSIM replay calm.json --format json";
    let plain = project.shell(replay);
    let visited = project.shell_with_input(&format!("{replay} --exec db"), "rm log; kill -9 100\n");
    assert_eq!(plain.trace_hash(), visited.trace_hash());
}

#[test]
fn records_go_on_during_a_command() {
    let replay = "replay calm.json --at 1500ms --strace - --exec db sleep 1";
    let calls = ticking().run(replay).text;
    assert!(calls.lines().any(|line| line.starts_with("1.9") && line.contains("tick")), "{calls}");
}

#[test]
fn image_without_a_shell_gets_the_tools_of_the_host() {
    let project = Project::new("bare", "[machines.db]\nimage = 'oci:image'\nrun = 'sleep 1000'");
    project.write("calm.json", CALM_SCENARIO);
    project.build_image("programs sleep; layer; commit");
    let output = project
        .shell_with_input("$PROTOSIM replay calm.json --at 1s --exec db", "ls /bin | wc -l\n");
    output.has_in_order(&["wc -l\r\n1\r\n"]);
}

#[test]
fn machine_without_power_and_unknown_process_are_errors() {
    let project = ticking();
    project
        .run("replay calm.json --at 1s --gdb db:999")
        .has(exit::BAD_INPUT, &["db has no such process"]);
    project
        .run("replay calm.json --gdb web")
        .has(exit::BAD_INPUT, &["no machine `web`", "one of: db"]);
    project.run_steps(r#"{"at": "1s", "do": {"power-loss": {"node": "db"}}, "for": "1s"}"#, "");
    project
        .run("replay steps.json --at 1500ms --exec db")
        .has(exit::BAD_INPUT, &["db is not running"]);
}

/// Compiles and runs a program of `bank/`. A fee overdraws its account, so its audit aborts.
fn bank(source: &str, compiler: &str) -> Project {
    let project = Project::new("bank", "[machines.bank]\nrun = '{dir}/bank'");
    project.write("calm.json", CALM_SCENARIO);
    let source = format!("{}/tests/programs/bank/{source}", env!("CARGO_MANIFEST_DIR"));
    project.shell(&format!("{compiler} -o bank {source}")).exits(exit::OK);
    let output = project.run("run calm.json");
    assert!(output.text.contains("FAIL"), "{}", output.text);
    project
}

/// Stops in the failing audit, and runs backwards through the changes of `balance`.
fn finds_the_fee(project: &Project, module: &str, balance: &str) {
    let script = format!(
        "break {module}audit if {balance} < 0; continue; thread apply all backtrace; delete; \
         watch -l {balance}; reverse-continue; backtrace; monitor when; reverse-continue; \
         continue; continue"
    );
    let output = run_gdb(project, "", &script);
    let stacks = output.text.split("watchpoint").next().unwrap();
    let frames = ["hit Breakpoint 1", "teller (", "main ()", "waiting in clock_nanosleep"];
    assert!(frames.iter().all(|frame| stacks.contains(frame)), "{}", output.text);
    output.has_in_order(&[
        "Old value = -379\nNew value = 121",
        "charge_fee (",
        "rate=0.5",
        "teller (",
        "Old value = 121\nNew value = 115",
        "amount=6",
        "New value = 121",
        "New value = -379",
    ]);
}

#[test_kind::needs(gdb)]
fn gdb_runs_a_c_program_backwards() {
    let project = bank("bank.c", "cc -g -pthread");
    finds_the_fee(&project, "", "balance");
    run_gdb(&project, "", "continue; backtrace; info sharedlibrary")
        .has_in_order(&["SIGABRT", "audit", "libc.so"]);
    let script = "break audit; reverse-continue; next; print audits; reverse-next; print audits; \
                  reverse-continue; print audits; delete; finish; next; reverse-next; \
                  reverse-continue";
    let output = run_gdb(&project, "--at violation", script);
    output
        .has_in_order(&["$1 = 4", "$2 = 3", "$3 = 2", "usleep(", "audit();", "usleep(", "history"]);
}

#[test_kind::needs(gdb)]
fn gdb_runs_a_rust_program_backwards() {
    finds_the_fee(&bank("bank.rs", "rustc -g --edition 2024"), "bank::", "*balance");
}

#[test_kind::needs(gdb, go)]
fn gdb_stops_a_go_program() {
    let project = bank("bank.go", "GOCACHE=$PWD/../cache go build -gcflags '-N -l'");
    let output = run_gdb(&project, "", "break main.withdraw; continue; thread apply all backtrace");
    output.has(exit::OK, &["main.withdraw (amount=500)", "main.teller ()", "runtime.sysmon ()"]);
}

#[test_kind::needs(gdb)]
fn crash_leaves_a_core_file() {
    let gdb = "gdb -nx -batch bank target/protosim/latest/failures/*/core \
               -ex backtrace -ex 'print balance' -ex 'thread 2' -ex backtrace";
    let output = bank("bank.c", "cc -g -pthread").shell(gdb);
    output.has_in_order(&["SIGABRT", "audit ()", "$1 = -379", "teller ("]);
}
