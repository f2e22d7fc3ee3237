//! `protosim crash`: each kind of mistake gets its own cause, and correct programs pass.

use serde_json::Value;

use crate::support::{Output, Project, exit};

const ATOMIC: &str = "echo new >t; sync t; mv t f";

/// A directory in which the files `f` and `g` contain `old`.
fn project() -> Project {
    let project = Project::empty("files");
    project.write("f", "old\n");
    project.write("g", "old\n");
    project
}

fn crash(project: &Project, options: &str, script: &str) -> Output {
    project.shell(&format!("$PROTOSIM crash --jobs 1 {options} -- sh -ec '{script}'"))
}

/// The problem and the cause of each finding.
#[track_caller]
fn findings(options: &str, script: &str) -> Vec<String> {
    let output = crash(&project(), &format!("--format json {options}"), script);
    let describe =
        |finding: &Value| format!("{} {}", finding["problem"], finding["cause"]).replace('"', "");
    let findings: Vec<_> =
        output.record()["findings"].as_array().unwrap().iter().map(describe).collect();
    output.exits(if findings.is_empty() { exit::OK } else { exit::SAFETY });
    findings
}

#[test]
fn report_has_the_window_and_the_fix_and_only_the_export_is_damaged() {
    let project = project();
    let output = crash(&project, "--export out 2>/dev/null", "echo new >f");
    // The shell has another name on some systems.
    let shell = regex::Regex::new(r"(?m)   in .*sh\)?$|, in .*s$").unwrap();
    insta::assert_snapshot!(shell.replace_all(&output.exits(exit::SAFETY).text, ""));
    assert_eq!(["f", "out/1/f", "out/1/g"].map(|name| project.read(name)), ["old\n", "", "old\n"]);
    crash(&project, "--export out", "echo new >f").has(exit::BAD_INPUT, &["is not empty"]);
}

#[test]
fn atomic_replacement_needs_both_syncs() {
    assert_eq!(findings("", "echo new >t; mv t f"), ["neither-old-nor-new no-sync-before-rename"]);
    assert_eq!(findings("--durable", ATOMIC), ["lost-after-success no-directory-sync"]);
    let faults = ["kill 6", "power-loss", "full-disk 2", "io-error 2", "5 distinct disks"];
    crash(&project(), "--durable", &format!("{ATOMIC}; sync .")).has(exit::OK, &faults);
}

#[test]
fn pass_says_if_no_write_could_be_short() {
    let write = |size| {
        let script = format!("dd if=/dev/zero of=t bs={size} count=1; sync t; mv t f");
        crash(&project(), "--only-faults full-disk", &script)
    };
    write(4096).has(exit::OK, &["short writes"]);
    write(4097).has(exit::OK, &["not tested"]).lacks("short writes");

    let script = format!("dd if=/dev/zero of=$(mktemp) bs=9000 count=1; {ATOMIC}");
    crash(&project(), "--only-faults full-disk", &script).has(exit::OK, &["short writes"]);
}

#[test]
fn ignored_disk_errors_are_found() {
    for script in ["echo new >t || :; sync t; mv t f", "echo new >t; sync t || :; mv t f"] {
        let found = findings("--only-faults full-disk,io-error", script);
        assert_eq!(found, ["neither-old-nor-new ignored-error"], "{script}");
    }
    assert_eq!(findings("", "echo new >h || :"), ["false-success ignored-error"]);
}

#[test]
fn second_try_must_finish_the_work() {
    let locked = "mkdir /tmp/lock; : >h; rmdir /tmp/lock";
    assert_eq!(findings("", locked), ["second-try-fails leftover"]);
    assert!(findings("--recover 'rmdir /tmp/lock'", locked).is_empty());
    assert_eq!(
        findings("", "test -e h || echo new >h"),
        ["second-try-differs incomplete-new-file"]
    );
}

#[test]
fn second_try_must_not_build_on_an_incomplete_file() {
    let script = "test -s h || { echo head >h; echo body >>h; }; echo end >>h";
    assert_eq!(findings("--only-faults kill", script), ["second-try-differs incomplete-new-file"]);
}

#[test]
fn copy_must_be_synced_before_its_original_is_removed() {
    let found = findings("--only-faults power-loss", "read line <f; echo $line >../f.copy; rm f");
    assert_eq!(found, ["original-lost no-file-sync"]);
}

#[test]
fn state_ties_files_together() {
    let options = "--only-faults kill --state 'echo *'";
    assert_eq!(findings(options, ": >a; : >b"), ["neither-old-nor-new several-steps"]);
    assert!(findings(&format!("{options} --partial"), ": >a; : >b").is_empty());
}

#[test]
fn one_missing_block_is_found_although_unread_blocks_are_skipped() {
    // The data counts as new if its first and last blocks are, whatever the second one has.
    let state = "--state 'at() { od -An -c -j $1 -N1 f; }; \
                 if [ $(at 0) = n -a $(at 12288) = n ]; then at 4096; fi'";
    let setup = "--setup 'yes o | head -c 16384 >f; yes n | head -c 16384 >g'";
    let found = findings(&format!("{setup} {state}"), "exec dd if=g of=f bs=16k conv=notrunc");
    assert_eq!(found, ["neither-old-nor-new torn-write"]);
}

#[test]
fn second_fault_strikes_during_the_recovery() {
    // The repair removes the marker before it has undone the change.
    let options = "--only-faults kill --recover 'if [ -e m ]; then rm m; echo old >f; fi'";
    let script = ": >m; echo new >f; rm m";
    assert!(findings(options, script).is_empty());
    let output = crash(&project(), &format!("{options} --during-recovery"), script);
    output.has(exit::SAFETY, &["Then in `--recover`"]);
}

#[test]
fn useless_tests_do_not_pass() {
    let project = project();
    crash(&project, "", "echo new >/tmp/f").has(exit::UNKNOWN, &["changes no file"]);
    crash(&project, "", "echo why >&2; exit 3").has(exit::BAD_INPUT, &["code 3", "| why"]);
    crash(&project, "--state false", ": >h").has(exit::BAD_INPUT, &["`--state` exits"]);
    crash(&project, "--durable --state :", ": >h").has(exit::UNKNOWN, &["needs a `--state`"]);
    crash(&project, "", "sleep 999").has(exit::BAD_INPUT, &["hangs", "--timeout"]);
}

#[test]
fn each_try_gets_the_standard_input() {
    let script = "echo word | $PROTOSIM crash -- sh -ec 'read line; echo $line >h'";
    project().shell(script).exits(exit::OK);
}

#[test_kind::slow]
fn timestamps_random_names_caches_and_logs_raise_no_alarm() {
    let script = "echo run >>g; mkdir -p .cache; test -e .cache/a || echo a >.cache/a
        t=$(mktemp -p .); echo at $(date +%s.%N) by $$ >$t; sync $t; mv $t f";
    assert!(findings("--ignore g", script).is_empty());
    assert!(findings("--ignore g --state 'cat f'", script).is_empty());
    assert!(findings("--during-recovery", ATOMIC).is_empty());
}

#[test_kind::slow]
fn sqlite_passes_with_its_state_and_gets_a_hint_without() {
    let project = Project::empty("sqlite");
    let script = "import sqlite3, sys
db = sqlite3.connect('db')
db.executescript(sys.argv[1])
print(*db.iterdump(), *db.execute('pragma integrity_check'))";
    project.write("sql.py", script);
    let sql = "/usr/bin/python3 -S sql.py";
    project.shell(&format!("{sql} 'create table t(x)'")).exits(exit::OK);
    let test = |options: &str, level| {
        let change = format!("pragma synchronous={level}; insert into t values (1)");
        project.shell(&format!("$PROTOSIM crash --jobs 2 {options} -- {sql} '{change}'"))
    };
    let state = format!("--durable --state '{sql} \"\"'");
    test(&state, "extra").exits(exit::OK);
    test(&state, "full").has(exit::SAFETY, &["db-journal", "(sql.py:3)", "working directory"]);
    test("--only-faults kill", "extra").has(exit::SAFETY, &["`--state`"]);
}
