//! A shell and gdb at a moment of a run. The ignored tests need gdb, and compilers for C and Go.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};

use crate::{Done, Project};

const CALM: &str = r#"{"format": 1, "duration": "8s", "steps": []}"#;

impl Project {
    pub(crate) fn spawn(&self, command: &str) -> Child {
        Command::new("sh")
            .args(["-c", &format!("exec 2>&1; {command}")])
            .env("PROTOSIM", env!("CARGO_BIN_EXE_protosim"))
            .env("XDG_CACHE_HOME", self.0.join("target/cache"))
            .env_remove("CARGO_TARGET_DIR")
            .current_dir(&self.0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    }

    pub(crate) fn shell(&self, command: &str, input: &str) -> Done {
        let mut child = self.spawn(command);
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        Done(output.status.code().unwrap(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs the command for gdb that a replay of the latest failure recommends.
    pub(crate) fn debug(&self, options: &str, script: &str) -> Done {
        let mut server = self.spawn(&format!("$PROTOSIM replay latest --gdb bank {options}"));
        let mut lines = BufReader::new(server.stdout.take().unwrap()).lines().map(Result::unwrap);
        let gdb = lines.find(|line| line.starts_with("  gdb ")).unwrap();
        self.write("target/script", script.replace("; ", "\n"));
        let done =
            self.shell(&format!("timeout -s KILL 300 {gdb} -nx -batch -x target/script"), "");
        let rest: String = lines.collect();
        assert!(!options.is_empty() || rest.contains("as recorded"), "{rest}");
        server.wait().unwrap();
        done
    }
}

impl Done {
    #[track_caller]
    pub(crate) fn has_in_order(&self, parts: &[&str]) {
        let mut rest = &*self.has(0, &[]).1;
        for part in parts {
            let found = rest.split_once(part);
            assert!(found.is_some(), "no `{part}` at its place in:\n{}", self.1);
            rest = found.unwrap().1;
        }
    }
}

fn ticking() -> Project {
    let run = "while sleep 1; do echo tick >> log; done";
    let project = Project::new("ticks", &format!("[machines.db]\nrun = '{run}'"));
    project.write("calm.json", CALM);
    project
}

#[test]
fn shell_has_a_terminal_and_time_passes_only_in_commands() {
    let script = "tty\n: > log\necho lines $(wc -l < log)\nsleep 2\necho lines $(wc -l < log)\n";
    let done = ticking().shell("$PROTOSIM replay calm.json --at 1500ms --exec db", script);
    done.has_in_order(&["db$ tty", "/dev/pts/0", "lines 0", "lines 2", "ends at 3.5"]);
}

#[test]
fn shell_leaves_the_run_as_it_was() {
    let project = ticking();
    let replay = "$PROTOSIM replay calm.json --format json";
    let [plain, visited] = [("", ""), ("--exec db", "rm log; kill -9 100\n")]
        .map(|(more, input)| project.shell(&format!("{replay} {more}"), input).record());
    assert_eq!(plain["trace_hash"].as_str().unwrap(), visited["trace_hash"]);
}

#[test]
fn records_go_on_during_a_command() {
    let replay = "replay calm.json --at 1500ms --strace - --exec db sleep 1";
    assert!(ticking().run(replay).1.lines().any(|it| it.starts_with("1.9") && it.contains("tick")));
}

#[test]
fn image_without_a_shell_gets_the_tools_of_the_host() {
    let project = Project::new("bare", "[machines.db]\nimage = 'oci:image'\nrun = 'sleep 1000'");
    project.write("calm.json", CALM);
    project.image("programs sleep; layer; commit");
    let done = project.shell("$PROTOSIM replay calm.json --at 1s --exec db", "ls /bin | wc -l\n");
    done.has_in_order(&["wc -l\r\n1\r\n"]);
}

#[test]
fn machine_without_power_and_unknown_process_are_errors() {
    let project = ticking();
    project.run("replay calm.json --at 1s --gdb db:999").has(2, &["db has no such process"]);
    project.run("replay calm.json --gdb web").has(2, &["no machine `web`", "one of: db"]);
    project.run_steps(r#"{"at": "1s", "do": {"power-loss": {"node": "db"}}, "for": "1s"}"#, "");
    project.run("replay steps.json --at 1500ms --exec db").has(2, &["db is not running"]);
}

/// A project whose latest run has failed.
fn bank(source: &str, compiler: &str) -> Project {
    let project = Project::new("bank", "[machines.bank]\nrun = '{dir}/bank'");
    project.write("calm.json", CALM);
    let source = format!("{}/tests/programs/bank/{source}", env!("CARGO_MANIFEST_DIR"));
    project.shell(&format!("{compiler} -o bank {source}"), "").has(0, &[]);
    let done = project.run("run calm.json");
    assert!(done.1.contains("FAIL"), "{}", done.1);
    project
}

/// Stops in the failing audit, and runs backwards through the changes of `balance`.
fn finds_the_fee(project: &Project, module: &str, balance: &str) {
    let script = format!(
        "break {module}audit if {balance} < 0; continue; thread apply all backtrace; delete; \
         watch -l {balance}; reverse-continue; backtrace; monitor when; reverse-continue; \
         continue; continue"
    );
    let done = project.debug("", &script);
    let stacks = done.1.split("watchpoint").next().unwrap();
    let frames = ["hit Breakpoint 1", "teller (", "main ()", "waiting in clock_nanosleep"];
    assert!(frames.iter().all(|frame| stacks.contains(frame)), "{}", done.1);
    done.has_in_order(&[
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

#[test]
#[ignore = "needs gdb and a C compiler"]
fn gdb_runs_a_c_program_backwards() {
    let project = bank("bank.c", "cc -g -pthread");
    finds_the_fee(&project, "", "balance");
    project
        .debug("", "continue; backtrace; info sharedlibrary")
        .has_in_order(&["SIGABRT", "audit", "libc.so"]);
    let script = "break audit; reverse-continue; next; print audits; reverse-next; print audits; \
                  reverse-continue; print audits; delete; finish; next; reverse-next; reverse-continue";
    let done = project.debug("--at violation", script);
    done.has_in_order(&["$1 = 4", "$2 = 3", "$3 = 2", "usleep(", "audit();", "usleep(", "history"]);
}

#[test]
#[ignore = "needs gdb"]
fn gdb_runs_a_rust_program_backwards() {
    finds_the_fee(&bank("bank.rs", "rustc -g --edition 2024"), "bank::", "*balance");
}

#[test]
#[ignore = "needs gdb and Go"]
fn gdb_stops_a_go_program() {
    let project = bank("bank.go", "GOCACHE=$PWD/../cache go build -gcflags '-N -l'");
    let done = project.debug("", "break main.withdraw; continue; thread apply all backtrace");
    done.has(0, &["main.withdraw (amount=500)", "main.teller ()", "runtime.sysmon ()"]);
}

#[test]
#[ignore = "needs gdb and a C compiler"]
fn crash_leaves_a_core_file() {
    let gdb = "gdb -nx -batch bank target/protosim/latest/failures/*/core \
               -ex backtrace -ex 'print balance' -ex 'thread 2' -ex backtrace";
    let done = bank("bank.c", "cc -g -pthread").shell(gdb, "");
    done.has_in_order(&["SIGABRT", "audit ()", "$1 = -379", "teller ("]);
}
