//! The command line itself: help pages, colors, and the names of faults.

use std::path::Path;

use insta::assert_snapshot;

use crate::support::{Project, exit};

const IDLE: &str = "machines.db.run = 'sleep 1000'";

#[test]
fn help_pages() {
    let project = Project::empty("help");
    let page = |line| format!("> {line}\n{}", project.run(line).exits(exit::OK).text);
    let lines = ["-h", "run -h", "sweep -h", "shrink -h", "merge -h", "scenario -h", "schema -h"];
    assert_snapshot!(lines.map(page).join("\n"));
    assert_eq!(project.run("replay -h").text, project.run("run -h").text);
}

#[test]
fn short_help_of_each_command_fits_25_lines_of_100_columns() {
    let project = Project::empty("short-help");
    let overview = project.run("-h");
    let listed = overview.text.lines().take_while(|line| *line != "Options:");
    let entries = listed.filter_map(|line| line.strip_prefix("  "));
    let commands = Vec::from_iter(entries.filter_map(|entry| entry.split_whitespace().next()));
    assert!(commands.contains(&"sweep"));
    for command in commands {
        let page = project.run(&format!("{command} -h")).text;
        let height: usize = page.lines().map(|line| line.len().div_ceil(100).max(1)).sum();
        assert!(height <= 25, "{page}");
    }
}

#[test]
fn crash_fault_suggests_power_loss_or_kill() {
    let project = Project::new("names", IDLE);
    let remedy = ["use `power-loss` for a machine, or `kill` for its programs"];
    project.run("sweep --only-faults crash").has(exit::BAD_INPUT, &remedy);

    let step = r#"{"at": "1s", "do": {"crash": {"node": "db"}}}"#;
    project.run_steps(step, "").has(exit::BAD_INPUT, &remedy);
}

#[test]
fn wait_times_the_next_step_and_is_no_fault() {
    let project = Project::new("wait", IDLE);
    let steps = r#"{"at": "1.5s", "do": {"wait": {}}},
        {"after": "250ms", "do": {"power-loss": {"node": "db"}}, "for": "1s"}"#;
    let expected = ["1.750000s  power-loss {db}", "faults     power-loss 1\n"];
    project.run_steps(steps, "--trace grid").has(exit::OK, &expected);

    let lasting = r#"{"at": "1s", "do": {"wait": {}}, "for": "1s"}"#;
    project.run_steps(lasting, "").has(exit::BAD_INPUT, &["`wait` has no duration"]);
}

#[test]
fn colors_follow_the_kind_of_an_event_and_stay_out_of_files() {
    let project =
        Project::new("colors", &format!("{IDLE}\nchecks.no = {{ on = 'db', command = 'false' }}"));
    let step = r#"{"at": "1s", "do": {"kill": {"node": "db"}}, "for": "1s"}"#;
    project.run_steps(step, "--trace grid").exits(exit::SAFETY).lacks("\x1b");

    let variables = [("CLICOLOR_FORCE", Path::new("1")), ("NO_COLOR", Path::new(""))];
    let colored = project.run_with(&variables, "run steps.json --trace grid --out out");
    colored.has(exit::SAFETY, &["\x1b[33mkill {db}\x1b[0m", "\x1b[31mFAIL\x1b[0m"]);
    let files = project.shell("cat out/failures/*/README.md out/failures/*/trace.txt");
    files.has(exit::OK, &["FAIL", "kill {db}"]).lacks("\x1b");
}

#[test]
fn merge_recommends_the_options_of_the_sweep() {
    let project =
        Project::new("merge", &format!("{IDLE}\nchecks.no = {{ on = 'db', command = 'false' }}"));
    project.run("sweep --only-faults kill --shrink-limit 0s --out slice").exits(exit::SAFETY);
    let merged = project.run("merge slice --shrink-limit 0s");
    merged.has(exit::SAFETY, &["protosim --only-faults kill run --seed 0"]);
}

#[test]
fn verdict_of_check_has_a_color_only_where_wanted() {
    let project = Project::empty("colors");
    let event = |kind| format!("{{:process 0 :type :{kind} :f :write :value 1}}\n");
    project.write("history.edn", event("invoke") + &event("ok"));
    project.run("check history.edn").has(exit::OK, &["PASS"]).lacks("\x1b");
    project
        .shell("NO_COLOR= CLICOLOR_FORCE=1 $PROTOSIM check history.edn")
        .has(exit::OK, &["\x1b[32mPASS"]);
}
