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
    // Loading a locale would take most of the system calls of each `cat`, `mv` and `sync`.
    project.shell(&format!("LC_ALL=C $PROTOSIM crash --jobs 1 {options} -- sh -ec '{script}'"))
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
fn report_has_the_window_and_the_fix() {
    let output = crash(&project(), "--out out 2>/dev/null", "echo new >f");
    // The shell has another name on some systems.
    let shell = regex::Regex::new(r"(?m)   in .*sh\)?$| in [\d.]+ m?s").unwrap();
    insta::assert_snapshot!(shell.replace_all(&output.exits(exit::SAFETY).text, ""));
}

#[test]
fn failure_is_saved_and_replays_until_it_is_fixed() {
    let project = project();
    project.write("run.sh", "echo new >t; mv t f; echo done");
    let search = || project.run("crash --jobs 1 --only-faults power-loss -- sh run.sh");
    search().exits(exit::SAFETY);
    assert!(project.read("target/protosim/latest/junit.xml").contains(r#"failures="1""#));
    project
        .shell("grep -q crashPage target/protosim/latest/failures/*/report.html")
        .exits(exit::OK);

    let replay = project.run("replay latest --exact --files out --strace calls");
    replay.has(exit::SAFETY, &["f is empty", "same system calls"]);
    let calls = project.read("calls");
    assert!(calls.contains("command [pid") && calls.contains("rename"), "{calls}");
    project.shell("rm calls").exits(exit::OK);
    let files = ["f", "out/files/f", "out/files/g"].map(|name| project.read(name));
    assert_eq!(files, ["old\n", "", "old\n"]);
    project.run("replay latest --files out").has(exit::BAD_INPUT, &["is not empty"]);
    project.run("replay latest --pcap x").has(exit::BAD_INPUT, &["--pcap does not apply"]);
    project.run("replay latest --gdb db").has(exit::BAD_INPUT, &["command, retry"]);

    let keep = "mkdir regressions; cp target/protosim/latest/failures/*/scenario.json regressions";
    project.shell(keep).exits(exit::OK);
    project.write("run.sh", ATOMIC);
    project.run("replay regressions/scenario.json").has(exit::OK, &["have changed"]);
    project.write("run.sh", "echo new >h");
    project.run("replay regressions/scenario.json").has(exit::UNKNOWN, &["no longer makes"]);
    search().has(exit::OK, &["regressions/scenario.json is stale"]);
}

#[test_kind::needs(gdb)]
fn gdb_runs_the_command_backwards_from_its_fault() {
    let project = project();
    project.write(
        "save.c",
        "#include <stdio.h>\nint saves;\nvoid save(char *name) { saves++; fclose(fopen(name, \"w\")); }\n\
         int main(void) { save(\"f\"); }",
    );
    project.shell("cc -g -o save save.c").exits(exit::OK);
    crash(&project, "--only-faults kill --state 'grep old f || test -e h'", "./save; : >h")
        .exits(exit::SAFETY);
    let script = "break save; reverse-continue; print name; print saves";
    let output = crate::debugger::run_gdb_on(&project, "command", "--exact", script);
    output.has(exit::OK, &["\"f\"", "$2 = 0"]);
}

#[test]
fn finding_can_be_accepted_by_its_class_or_its_signature() {
    let project = project();
    let unsynced = "echo new >t; mv t f";
    let output = crash(&project, "--fail-on damage --format json", unsynced);
    let finding = &output.exits(exit::OK).record()["findings"][0];
    assert_eq!([&finding["class"], &finding["status"]], ["power-loss", "warning"]);
    assert_eq!(finding["problem"], "neither-old-nor-new");
    assert_eq!(finding["cause"], "no-sync-before-rename");

    project.write("known", format!("{} open", finding["signatures"][0].as_str().unwrap()));
    crash(&project, "--known known", &format!(": >h; {unsynced}")).has(exit::OK, &["KNOWN"]);
    crash(&project, "--known known", &format!("{unsynced}; echo new >t; mv t g"))
        .exits(exit::SAFETY);
    crash(&project, "--fail-on damage", "echo new >f").exits(exit::SAFETY);
}

#[test]
fn printed_lines_of_the_state_must_survive() {
    let options = "--setup ': >log' --state 'grep -a \"^[a-z]$\" log || :'";
    let commits = |body: &str| findings(options, &format!("for key in a b; do {body}; done"));
    assert!(commits("printf \"\\n$key\\n\" >>log; sync log; echo $key").is_empty());
    assert_eq!(
        commits("printf \"\\n$key\\n\" >>log; echo $key"),
        ["acknowledged-lost no-file-sync"]
    );
}

#[test]
fn verdict_depends_on_the_output_and_on_ignored_files_that_state_reads() {
    // The rename is not durable when it is acknowledged, which only the record of that shows.
    for (record, file) in [("", "$PROTOSIM_OUTPUT"), (">g", "g"), (">/tmp/g", "/tmp/g")] {
        let options = format!(
            "--only-faults power-loss --setup ': >/tmp/g' --ignore g \
             --state '! grep -q new {file} || grep -q new f || exit 1; cat f'"
        );
        let found = findings(&options, &format!("{ATOMIC}; echo new {record}; sync ."));
        assert!(found[0].ends_with("no-directory-sync"), "{file}: {found:?}");
    }
}

#[test]
fn log_must_be_truncated_after_a_brief_full_disk() {
    let options = "--only-faults full-disk --setup ': >log' --state 'wc -c <log | grep -x \"[06]0*\"' \
                   --recover 'test $(wc -c <log) -ge 6000 || : >log'";
    let append = "dd if=/dev/zero bs=6000 count=1 >>log";
    let retry = |repair| {
        findings(options, &format!("test -s log || {append} || {{ {repair}; {append}; }}"))
    };
    assert_eq!(retry(":"), ["unreadable append-after-error"]);
    assert!(retry(": >log").is_empty());
}

#[test]
fn state_must_not_fail_after_a_commit_or_show_half_a_record() {
    let script = ": >log; echo a >>log; echo a; : >dirty; echo b >>log; rm dirty; echo b";
    let found = findings("--only-faults kill --state 'cat log; test ! -e dirty'", script);
    assert_eq!(found, ["unreadable leftover"]);

    let script = "for n in 1 2; do printf \"%03000d\\n\" $n >>log; printf \"%03000d\\n\" $n; done";
    let found = findings("--only-faults full-disk --setup ': >log' --state 'cat log'", script);
    assert_eq!(found, ["neither-old-nor-new torn-record"]);
}

#[test]
fn forked_check_sees_the_permissions_of_its_own_disk() {
    let options =
        "--only-faults kill --state 'ls /usr/lib >/dev/null; cat f; test $(stat -c %a g) = 644'";
    let script = format!("chmod 600 g; {ATOMIC}; chmod 644 g");
    assert!(
        findings(&format!("--setup 'chmod 644 g' {options}"), &script)[0].starts_with("unreadable")
    );
}

#[test]
fn slices_share_the_faults_and_say_so() {
    let slice = |index| {
        crash(&project(), &format!("--only-faults kill --partition slice:{index}/4"), "echo new >f")
    };
    let slices = [1, 2, 3, 4].map(slice);
    let codes = slices.each_ref().map(|output| output.code);
    assert_eq!(codes, [exit::SAFETY, exit::OK, exit::OK, exit::OK]);
    slices[1].has(exit::OK, &["slice       2/4"]);
}

#[test]
fn stores_to_a_mapping_are_crash_points() {
    let project = project();
    project.write(
        "map.c",
        "#include <fcntl.h>\n#include <sys/mman.h>\n#include <unistd.h>\nint main(void) {\n\
         char *f = mmap(0, 4, PROT_WRITE, MAP_SHARED, open(\"f\", O_RDWR), 0);\n\
         f[0] = 'n'; getppid(); f[1] = 'e'; f[2] = 'w'; }",
    );
    project.shell("cc -o map map.c").exits(exit::OK);
    let output = crash(&project, "--only-faults kill --state 'cat f'", "./map");
    output.has(exit::SAFETY, &["! 1  store to mapped f", "found  nld"]);
}

#[test]
fn checks_are_forked_where_they_first_look_at_a_file_that_differs() {
    // Only the last disk is damaged, so its check must get the files from a fork.
    let script = "for n in 1 2 3 4 5; do echo $n >h$n; done; rm g; echo new >g";
    let command = format!(
        "PROTOSIM_LOG=protosim_crash=debug $PROTOSIM crash --jobs 1 --only-faults kill --partial \
         --state 'ls /usr/lib /usr/share >/dev/null; cat h* || :; cat g' -- sh -ec '{script}'"
    );
    let output = project().shell(&command);
    output.has(exit::SAFETY, &["A kill after call 11", "g: No such file"]);
    assert!(regex::Regex::new("State skipped=[1-9]").unwrap().is_match(&output.text));
}

#[test]
fn durable_replacement_needs_a_sync_of_its_directory() {
    assert_eq!(findings("--durable", ATOMIC), ["lost-after-success no-directory-sync"]);
    let faults = ["kill 6", "power-loss", "full-disk 4", "io-error 3", "5 distinct disks"];
    let synced = crash(&project(), "--durable", &format!("{ATOMIC}; sync ."));
    synced.has(exit::OK, &faults).has(exit::OK, &["not tested", "short writes"]);
}

#[test]
fn ignored_disk_errors_are_found() {
    let found = findings("--only-faults full-disk,io-error", "echo new >t; sync t || :; mv t f");
    assert_eq!(found, ["neither-old-nor-new ignored-error"]);
    assert_eq!(findings("", "echo new >h || :"), ["false-success ignored-error"]);
}

#[test]
fn second_try_must_finish_the_work() {
    let locked = "mkdir /tmp/lock; : >h; rmdir /tmp/lock";
    assert_eq!(findings("", locked), ["second-try-fails leftover"]);
    assert!(findings("--recover 'rmdir /tmp/lock'", locked).is_empty());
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
    crash(&project, "--state \"cat ff | cat\"", "echo new >f")
        .has(exit::UNKNOWN, &["looks at none of the files", "`f`"]);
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

/// A store with one file for each key. `$1` is `sync` if it is to be durable.
const FILE_STORE: &str = "while read key value; do
    if echo $key $value >data/new && $1 data/new && mv data/new data/$key && $1 data
    then echo ok; else echo error; fi
done";

#[test]
fn store_gets_its_writes_from_the_command() {
    let project = Project::empty("driven");
    project.write("put", FILE_STORE);
    let test = |sync: &str| {
        project.shell(&format!(
            "LC_ALL=C $PROTOSIM crash --jobs 1 --writes 2 --only-faults power-loss \
             --setup 'mkdir data' --put 'sh put {sync}' \
             --list 'find data -name k\\* | xargs -r cat'"
        ))
    };
    test("sync").exits(exit::OK);
    test("true").has(exit::SAFETY, &["`--list`", "acknowledged"]).lacks("`--state`");
    project.run("replay latest").has(exit::SAFETY, &["`--list`"]).lacks("`--state`");
}

#[test_kind::slow]
fn each_mistake_of_the_example_store_is_one_finding() {
    let project = Project::empty("storage-engine");
    project.write("store.py", include_str!("../../../../examples/storage-engine/store.py"));
    project.write("workload.py", include_str!("../../../../examples/storage-engine/workload.py"));
    for (mistake, expected) in [
        ("", vec![]),
        ("no-sync", vec!["no-file-sync"]),
        ("rename-before-sync", vec!["no-sync-before-rename"]),
        ("keep-torn-record", vec!["torn-record"]),
        ("append-after-error", vec!["append-after-error"]),
        ("append-after-failed-sync", vec!["append-after-error"]),
    ] {
        // A search with a failure ends after its first pass.
        let duration = if expected.is_empty() { "--duration 10m" } else { "" };
        let workload = "/usr/bin/python3 -S workload.py";
        let record = project
            .shell(&format!(
                "$PROTOSIM crash --jobs 1 {duration} --format json --setup 'mkdir data' \
                 --put '{workload} put {mistake}' --list '{workload} list {mistake}'"
            ))
            .record();
        let findings = record["findings"].as_array().unwrap();
        let causes: Vec<_> = findings.iter().map(|finding| &finding["cause"]).collect();
        assert_eq!(causes, expected, "{mistake}");
    }
}
