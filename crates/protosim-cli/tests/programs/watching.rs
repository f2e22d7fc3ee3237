//! A slow or failed boot explains itself, and every sweep checks that its runs repeat.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use crate::support::{CALM, Project, exit, guest_command};

const ENDLESS_BOOT: &str = r#"
    recovery = "1h"
    [machines.db]
    run = "echo loading; while true; do cd .; done"
    ready.port = 1
"#;

#[test]
fn boot_shows_its_logs_and_its_progress_while_it_runs() {
    let project = Project::new("endless", ENDLESS_BOOT);
    let mut child = Command::new(env!("CARGO_BIN_EXE_protosim"))
        .args("run --seed 0 --profile calm --logs - --run-limit 60s".split(' '))
        .current_dir(&project.directory)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let lines: Vec<_> = lines.take(4).map(Result::unwrap).collect();
    let is_running = child.try_wait().unwrap().is_none();
    child.kill().unwrap();
    child.wait().unwrap();
    let expected =
        ["db loading", "booting for 1", "db: nothing is listening on port 1", "on db takes"];
    assert!(is_running && lines.len() == expected.len(), "{lines:#?}");
    assert!(lines.iter().zip(expected).all(|(line, part)| line.contains(part)), "{lines:#?}");
}

#[test]
fn run_limit_names_the_busiest_thread() {
    let output = Project::new("endless", ENDLESS_BOOT).run("run --seed 0 --run-limit 2s");
    assert!(
        output.text.contains("UNKNOWN") && output.text.contains("(`sh`) of /"),
        "{}",
        output.text
    );
}

/// A machine that runs [`guest`]. `program` says whether it spins before or after it is ready.
fn project_with(program: &str) -> Project {
    let executable = std::env::current_exe().unwrap();
    let directory = executable.parent().unwrap().display();
    let run = format!("{} --nocapture", guest_command("watching::guest"));
    let file = format!(
        "path = [\"{directory}\"]\n[machines.db]\nrun = \"{run}\"\nready.log = \"ready\"\n\
         environment.GUEST = \"{program}\"\n"
    );
    Project::new(program, &file)
}

#[test_kind::program]
#[expect(clippy::disallowed_methods, clippy::print_stdout, reason = "an ordinary program")]
fn guest() {
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
    use std::thread::{park, sleep, spawn};
    use std::time::Duration;
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    let Ok(program) = std::env::var("GUEST") else { return };
    if program == "spins-in-the-run" {
        println!("ready");
        sleep(Duration::from_secs(3));
    }
    println!("waits");
    spawn(|| {
        sleep(Duration::from_millis(5));
        IS_DONE.store(true, SeqCst);
    });
    while !IS_DONE.load(SeqCst) {
        std::hint::spin_loop();
    }
    println!("ready");
    park();
}

#[test]
fn observed_run_starts_again_if_it_finds_a_spin_loop() {
    for program in ["spins-in-the-boot", "spins-in-the-run"] {
        let project = project_with(program);
        let run = |more| project.run(&format!("run --seed 0 --profile calm --format json{more}"));
        let plain = run(" --verbose");
        let discarded = &plain.record()["costs"]["purposes"]["discarded"];
        assert!(discarded["runs"].as_u64() > Some(0), "{}", plain.text);
        let observed = run(" --logs target.log --trace steps");
        observed.has(exit::OK, &["starts again"]);
        assert_eq!(plain.trace_hash(), observed.trace_hash());
        assert_eq!(project.read("target.log").matches("waits").count(), 1);
    }
}

#[test]
fn later_sweep_remembers_a_spin_loop() {
    let project = project_with("spins-in-the-run");
    let sweep = || project.run("sweep --seeds 0..1 --profile calm --format json");
    let sweeps = [sweep(), sweep()];
    assert_eq!(sweeps[0].trace_hash(), sweeps[1].trace_hash());
    let has_restarted =
        sweeps.map(|each| each.record()["costs"]["purposes"]["discarded"].is_object());
    assert_eq!(has_restarted, [true, false]);
}

#[test]
fn failed_boot_says_what_was_not_simulated() {
    let file = "[machines.db]\nrun = \"pivot_root . .\"\nready.port = 1\n";
    let output = Project::new("root", file).run(CALM);
    assert!(
        output.text.contains("during boot") && output.text.contains("not simulated: "),
        "{}",
        output.text
    );
}

#[test]
fn sweep_compares_its_sixteenth_seed_with_another_process() {
    let services = "
  db: {<<: *sh, volumes: ['./link:/file'], command: ['while sleep 1; do cat /file || :; done']}";
    // No file changes, but the link has a target only in the first process.
    let output = Project::compose(services, "").shell(
        "ln -s /proc/self/task/$$/cwd/protosim.toml link
        exec $PROTOSIM sweep --seeds 5..21 --profile calm --shrink-limit 0s",
    );
    assert!(
        output.code != exit::OK && output.text.contains("(in another process): seed 20"),
        "{}",
        output.text
    );
}

#[test]
fn output_of_a_sweep_does_not_change_its_runs() {
    let project = Project::new("lists", "[machines.db]\nrun = \"ls {dir}; exec sleep 1000\"\n");
    let before = project.run("hashes --seeds 5..6").text;
    project.run("sweep --seeds 5..21 --out results/first").exits(exit::OK);
    assert_eq!(project.run("hashes --seeds 5..6").text, before);
}

#[test_kind::slow]
fn slow_run_names_its_busiest_thread() {
    let config = "[machines.db]\nrun = 'sleep 3; while true; do cd .; done'\n\
                  [workload.suite]\ncommand = 'sleep 1000'";
    let project = Project::new("busy", config);
    let output = project.run_and_meanwhile(CALM, "grep -q takes target/log", "kill -KILL $pid");
    output.has(exit::KILLED, &["note: seed 0 has taken", "on db takes"]);
}
