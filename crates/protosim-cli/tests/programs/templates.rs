//! The store workload: commands are drawn from templates, and dumps of the state are compared.
//!
//! After a stop, the store is compared with a twin without that fault.
//!
//! The store is `log_store.py`, whose arguments plant bugs: it `miscounts` when it replays its log,
//! or is `lazy` about syncing. With `follow`, it is a replica.

use insta::assert_snapshot;
use regex::Regex;
use serde_json::{Value, json};

use crate::support::{Output, Project, exit};

const TEMPLATES: &str = "templates.all = '''\n> set {id} 0\nadd {id} {1|2|3}\nset {id} {a|b}\n\
                         stamp {id}\nsync\n'''\ndump.value = 'get {id}'\nsettle = '10ms'";

const BARRIER: &str = "templates.barrier = '@barrier sync'";

/// `log_store.py` with these mistakes. `machines` and `workload` are further keys of those tables.
pub(crate) fn store(name: &str, mistakes: &str, machines: &str, workload: &str) -> Project {
    let file = format!(
        "[machines]\ndb.run = 'python3 -IS {{dir}}/store.py {mistakes}'\ndb.ready.port = 7000\n\
         {machines}\n[workload.store]\ndriver = 'lines --port 7000'\nsequences = 10\n\
         clients = 1\n{TEMPLATES}\n{workload}"
    );
    let project = Project::new(name, &file);
    project.write("store.py", include_str!("log_store.py"));
    project
}

/// Runs batches that are 100 ms apart. A power loss keeps nothing that was not synced. `backup` is
/// the time of a backup.
pub(crate) fn run(
    project: &Project,
    batches: &[&[&str]],
    steps: &[Value],
    backup: Option<&str>,
) -> Output {
    let batch = |(slot, commands)| json!({"at": format!("{}ms", 100 * slot), "commands": commands});
    let batches: Vec<_> = batches.iter().enumerate().map(batch).collect();
    run_script(project, &json!({"batches": batches, "backup": backup}), steps)
}

fn run_script(project: &Project, script: &Value, steps: &[Value]) -> Output {
    let cluster = json!({"workloads": {"store": script}, "keeps": "nothing"});
    let scenario = json!({"format": 1, "cluster": cluster, "duration": "5s", "steps": steps});
    project.write("steps.json", scenario.to_string());
    project.run("run steps.json")
}

pub(crate) fn stop(fault: &str, at: &str) -> Value {
    json!({"at": at, "do": {fault: {"node": "db"}}, "for": "10ms"})
}

#[test]
fn twin_starts_just_before_its_stop_and_equals_one_that_repeats_the_whole_run() {
    let project = store("", "", "", "");
    let batches: [&[&str]; 2] = [&["set seq001 0"], &["stamp seq001"]];
    run(&project, &batches, &[stop("kill", "150ms")], None).exits(exit::OK);

    let log = [("PROTOSIM_LOG", std::path::Path::new("debug"))];
    let forked = project.run_with(&log, "run steps.json --format json");
    forked.has(exit::OK, &["starting a twin origin=0.149999s"]);
    let repeated = project.run_with(&log, "run steps.json --format json --cold");
    repeated.has(exit::OK, &["starting a twin origin=0.000000s"]);
    assert_eq!(forked.trace_hash(), repeated.trace_hash());
}

/// Stamps have the time and a random number, so only a twin can know them.
#[test_kind::slow]
fn correct_store_passes_with_all_faults() {
    let replica = "copy = { run = 'python3 -IS {dir}/store.py follow', ready.port = 7000 }";
    let workload = "servers = ['db', 'copy']\nbackup = 'cp all.log backup || : >backup; sync'\n\
                    restore = 'cp backup all.log'";
    let project = store("", "", replica, workload);
    project.edit_config("clients = 1", "bulk_commands = 100");
    project
        .run("sweep --seeds 0..14 --jobs 2 -v --shrink-limit 0s")
        .has(exit::OK, &["power-loss", "kill", "comparison"]);
}

#[test_kind::slow]
fn difference_is_shrunk_to_its_arguments_and_named_by_its_path() {
    let project = store("", "miscounts", "", "");
    let output = project.run("sweep --profile calm --jobs 1");
    output
        .has(exit::SAFETY, &["the dump differs at value/*", "add seq", " 2  -> ", "and 1 request"]);
    output.has(exit::SAFETY, &["before  2", "after   1"]);
    store("masked", "miscounts", "", "mask = ['^value/']")
        .run("run --seed 0")
        .has(exit::OK, &["0 were"]);
}

#[test]
fn bugs_at_one_path_are_told_apart_by_their_commands() {
    let batches: &[&[&str]] = &[
        &["add seq000 1", "add seq001 1"],
        &["raise seq000", "lower seq001"],
        &["add seq000 1", "add seq001 1"],
    ];
    run(&store("", "", "", ""), batches, &[], None)
        .has(exit::SAFETY, &["first appears with `raise`", "first appears with `lower`"])
        .lacks("with `add`");
}

#[test]
fn command_that_times_out_in_the_twin_too_is_no_false_alarm() {
    run(&store("", "", "", ""), &[&["propose seq000"]], &[stop("kill", "50ms")], None)
        .has(exit::OK, &["a command whose outcome is unknown"]);
}

#[test]
fn dump_that_fails_has_its_reason_in_the_headline() {
    let project = store("", "", "", "");
    project.edit_config("'get {id}'", "'propose {id}'");
    project.edit_config("[machines]", "recovery = '2s'\n[machines]");
    run(&project, &[&["get seq000"]], &[], None)
        .has(exit::NO_PROGRESS, &["without faults: `propose seq000`: timed out"]);
}

#[test_kind::needs(redis)]
fn redis_driver_reads_a_field_with_any_bytes_and_hides_no_error() {
    let project = Project::new(
        "",
        "machines.db.run = 'redis-server --protected-mode no --appendonly yes'\n\
         machines.db.ready.port = 6379\n[workload.store]\ndriver = 'redis'\n\
         dump.keys = 'READ {id}'\ntemplates.all = 'DEL {id}'",
    );
    run(&project, &[&[r#"HSET seq000 "a\"b\r\n\xff" 1"#]], &[], None)
        .has(exit::OK, &["0 were errors", "1 comparison"]);
    run(&project, &[&["SET seq000 a"], &["INCR seq000 ; PING"]], &[], None)
        .has(exit::OK, &["(50 %)"]);
}

#[test]
fn parameters_change_every_few_seeds_and_the_first_deep_run_has_their_last_values() {
    let project = store("", "", "", "[parameters]\nlimit = [9, 8, 7, 6, 5, 4, 3, 2, 1]");
    let drawn = |seed| {
        let command = format!("run --seed {seed} --events-max 1 --write-scenario drawn.json");
        project.run(&command).exits(exit::UNKNOWN);
        project.read("drawn.json").parse::<Value>().unwrap()["cluster"].take()
    };
    let deep = drawn(3);
    assert_eq!(deep["settings"]["limit"], "1");
    let batches = deep["workloads"]["store"]["batches"].as_array().unwrap();
    assert!(batches.iter().any(|batch| batch["rounds"] == 500), "{deep}");
    assert_ne!(drawn(4)["settings"]["limit"], "9");
}

#[test]
fn properties_that_fail_at_one_path_are_one_finding_but_are_excused_separately() {
    let copy = "copy = { run = 'python3 -IS {dir}/store.py miscounts follow', ready.port = 7000 }";
    let project = store("", "miscounts", copy, "servers = ['db', 'copy']");
    project.edit_config("> set {id} 0", "> add {id} 2");
    let sweep = "sweep --seeds 0..1 --profile calm --requests 1 --jobs 1";
    let output = project.run(&format!("{sweep} --count-failures"));
    let (_, second) = output.text.split_once("also as").expect(&output.text);
    let signature = second.split_whitespace().nth(1).unwrap();
    project.write("known.txt", format!("{signature} it miscounts"));
    project
        .run(&format!("{sweep} --shrink-limit 0s --known known.txt"))
        .has(exit::SAFETY, &["known failure"])
        .lacks("also as");
}

#[test]
fn difference_leaves_out_what_a_power_loss_may_take() {
    let project = store("allowed", "miscounts lazy", "", BARRIER);
    let batches: &[&[&str]] = &[&["add seq000 2"], &["sync"], &["stamp seq000"]];
    let output = run(&project, batches, &[stop("power-loss", "1s")], None);
    output.has(exit::SAFETY, &["same-after-restart"]).lacks("value/stamp").lacks("durable");
}

#[test]
fn command_that_reaches_only_the_restarted_store_is_no_false_alarm() {
    // The power fails while the client connects, and its second SYN is answered.
    let project = store("reconnected", "", "", "");
    let crash = [stop("power-loss", "100010us")];
    let output = run(&project, &[&["set seq000 a"], &["stamp seq000"]], &crash, None);
    output.has(exit::OK, &["a command whose outcome is unknown"]);
}

#[test_kind::slow]
fn power_loss_may_take_only_what_the_promise_allows() {
    let batches: &[&[&str]] = &[&["set seq000 a"], &["sync"], &["set seq000 b", "set seq001 b"]];
    let crash = [stop("power-loss", "1s")];
    let lost = "after a power loss, an acknowledged command is lost";
    run(&store("strict", "lazy", "", ""), batches, &crash, None)
        .has(exit::SAFETY, &["durable", lost, "(a power loss)"]);
    run(&store("kill", "lazy", "", ""), batches, &[stop("kill", "1s")], None).exits(exit::OK);
    run(&store("young", "lazy", "", "durable_after = '850ms'"), batches, &crash, None)
        .exits(exit::OK);
    run(&store("old", "lazy", "", "durable_after = '750ms'"), batches, &crash, None)
        .has(exit::SAFETY, &[lost]);
}

#[test]
fn power_loss_can_wait_for_a_reply_that_comes_before_a_sync() {
    let on = json!({"moment": "event", "kind": "Unsynced"});
    let step = [json!({"on": on, "do": {"power-loss": {"node": "db"}}, "for": "10ms"})];
    let batches: &[&[&str]] = &[&["set seq000 a"]];
    run(&store("lazy", "lazy", "", ""), batches, &step, None)
        .has(exit::SAFETY, &["replies before /data/all.log"]);
    run(&store("correct", "", "", ""), batches, &step, None)
        .has(exit::BAD_INPUT, &["the trigger never fired"]);
}

#[test]
fn replica_upgrade_and_backup_each_have_a_property() {
    let batches: &[&[&str]] = &[&["add seq000 2"], &["add seq000 2"]];
    let wrong = "python3 -IS {dir}/store.py miscounts";
    let copy = format!("copy = {{ run = '{wrong} follow', ready.port = 7000 }}");
    let replica = store("replica", "", &copy, "servers = ['db', 'copy']");
    run(&replica, batches, &[], None)
        .has(exit::SAFETY, &["replicas-converge", "db    4", "copy  2"]);
    let upgrade = store("upgrade", "", &format!("db.upgrade = '{wrong}'"), "");
    run(&upgrade, batches, &[stop("upgrade", "1s")], None)
        .has(exit::SAFETY, &["same-after-upgrade"]);

    let backup = |name, then: &str| {
        let keys = format!("backup = 'cp all.log b; {then}'\nrestore = 'cat b >all.log; :'");
        run(&store(name, "", "", &keys), batches, &[], Some("50ms"))
    };
    backup("synced", "sync").exits(exit::OK);
    backup("unsynced", ":")
        .has(exit::SAFETY, &["after restoring a backup, an acknowledged command"]);
    backup("edited", "sed -i s/2/7/ b; sync").has(exit::SAFETY, &["same-after-restore"]);
    backup("fails", "echo no room >&2; false")
        .has(exit::NO_PROGRESS, &["`backup` fails", "no room"]);
}

#[test]
fn templates_without_a_driver_are_commands_for_the_shell() {
    let project = store("", "miscounts", "", "");
    project
        .write("ask", "exec 3<>/dev/tcp/$1/7000; shift; echo $* >&3; head -1 <&3 | grep -v error");
    let file = project.read("protosim.toml").replace("driver = 'lines --port 7000'", "");
    project.write("protosim.toml", file.replace("'get", "'bash {dir}/ask {server} get"));
    let ask = |command| format!("bash {}/ask {{server}} {command}", project.directory.display());
    run(&project, &[&[&ask("add seq000 1"), &ask("no seq001")]], &[], None)
        .has(exit::OK, &["(50 %)"]);
    run(&project, &[&[&ask("add seq000 2")]], &[], None).has(exit::SAFETY, &["differs at value/*"]);
}

#[test]
fn client_has_operations_and_verdicts_of_its_own() {
    let project = Project::new(
        "",
        "machines.db.run = 'sleep 1000'\n[workload.store]\nclient = 'sh {dir}/client'\n\
         templates.bank = 'transfer {id} {1|2|500} {quietly|}'",
    );
    project.write(
        "client",
        r#"while read -r line; do case $line in *500*)
           echo '{"violation": "no-overdraft", "message": "the balance is -400"}';; esac
           echo '{"outcome": "ok"}'; done"#,
    );
    let parts = ["FAIL  seed 0  no-overdraft", "balance is -400", "500 to db", "and 1 request"];
    project.run("sweep --profile calm --jobs 1").has(exit::SAFETY, &parts);
}

#[test]
fn run_in_which_all_commands_are_errors_has_a_caveat() {
    run(&store("", "", "", ""), &[&["no seq000"]], &[], None)
        .has(exit::OK, &["every command failed"]);
}

#[test]
fn sweep_whose_dumps_are_all_errors_has_no_verdict() {
    let project = store("", "", "", "");
    project.edit_config("'get {id}'", "'no {id}'");
    project
        .run("sweep --seeds 0..1 --profile calm --jobs 1")
        .has(exit::UNKNOWN, &["never reached `a dump command without an error`"]);
}

#[test]
fn stop_may_leave_a_sequence_between_two_commands_of_a_batch() {
    let project = store("", "", "", "");
    let kill = [stop("kill", "40ms")];
    run(&project, &[&["set seq000 a", "sleep seq001", "clear"]], &kill, None)
        .has(exit::OK, &["between overlapping commands"]);
}

#[test]
fn final_power_loss_may_take_only_a_command_that_was_never_acknowledged() {
    let project = store("", "lazy", "", "");
    let run = |command: &str| {
        let batches = json!([{"at": "0ms", "commands": [command]}]);
        let script = json!({"batches": batches, "ending": "power-loss"});
        run_script(&project, &script, &[stop("kill", "40ms")])
    };
    run("set seq000 a {wait 50ms} get seq000").exits(exit::OK);
    run("set seq000 a {wait 5ms} get seq000").has(exit::SAFETY, &["after a power loss"]);
}

#[test]
fn barrier_makes_only_earlier_commands_durable() {
    let project = store("", "lazy", "", "templates.any = '@barrier {sync|get} {id}'");
    let crash = [stop("power-loss", "1s")];
    let run =
        |barrier| run(&project, &[&["set seq000 a"], &[barrier], &["set seq000 b"]], &crash, None);
    run("sync seq001").exits(exit::OK);
    run("get seq001").has(exit::SAFETY, &["an acknowledged command is lost"]);
}

#[test]
fn replies_must_keep_the_promise_of_their_template() {
    let project = store("", "", "", "templates.any = '@unique next {id} {9|1|-1}'");
    let batches: &[&[&str]] = &[&["next seq000 9"], &["next seq000 1"], &["next seq000 -1"]];
    run(&project, &batches[..2], &[], None).exits(exit::OK);
    run(&project, batches, &[], None)
        .has(exit::SAFETY, &["unique-replies", "next seq000 9  -> 9", "next seq000 -1  -> 9"]);
}

#[test]
fn reply_may_repeat_if_a_stop_may_undo_its_command() {
    let keys = "templates.any = '@unique next {id} 1'\ndurable_after = '1s'";
    let batches: &[&[&str]] = &[&["next seq000 1"], &["next seq000 1"]];
    run(&store("", "lazy", "", keys), batches, &[stop("power-loss", "90ms")], None).exits(exit::OK);
}

#[test]
fn batch_is_sent_once_for_each_round() {
    let batches = json!([{"at": "0ms", "commands": ["add seq000 {round}"], "rounds": 5}]);
    run_script(&store("", "miscounts", "", ""), &json!({"batches": batches}), &[])
        .has(exit::SAFETY, &["is sent 5 times", "before  10", "after   9"]);
}

#[test]
fn seeds_obey_the_number_of_clients() {
    let project = store("", "", "", "");
    project.edit_config("clients = 1", "clients = 3");
    project.run("run --seed 0 --clients 2 --events-max 1 --write-scenario drawn.json");
    let scenario: Value = project.read("drawn.json").parse().unwrap();
    assert_eq!(scenario["cluster"]["clients"], 2);
}

#[test]
fn report_of_a_pass() {
    let output = run(&store("correct", "", "", ""), &[&["add seq000 2"]], &[], None);
    assert_snapshot!(output.exits(exit::OK).redacted());
}

#[test]
fn report_of_a_difference() {
    let output = run(&store("wrong", "miscounts", "", ""), &[&["add seq000 2"]], &[], None);
    let report = output.exits(exit::SAFETY).redacted();

    // The build of Python decides how its work is divided into events.
    let events = Regex::new(r"(What led here\n)(.+\n)+").unwrap();
    assert_snapshot!(events.replace(&report, "$1    [EVENTS]\n"));
}

#[test]
fn pass_says_what_it_has_not_compared() {
    let batches: &[&[&str]] = &[&["set seq000 a"]];
    let edited = |name, old, new| {
        let project = store(name, "", "", "");
        project.edit_config(old, new);
        run(&project, batches, &[], None)
    };
    edited("typo", "'get {id}'", "'no {id}'").has(exit::OK, &["every dump command failed"]);
    edited("no-stop", "[machines]", "faults.kinds = []\n[machines]")
        .has(exit::OK, &["no dump was compared"]);
    let slow = store("slow", "", "", "backup = 'sleep 2'\nrestore = 'true'");
    run(&slow, batches, &[stop("kill", "1s")], Some("50ms"))
        .has(exit::OK, &["a fault interrupted it"]);
}

#[test]
fn options_that_a_store_would_ignore_are_refused() {
    let project = store("", "", "", "");
    project.run("run --seed 0 --only-faults clock").has(exit::BAD_INPUT, &["cannot have `clock`"]);
    project.run("run --seed 0 --requests 11").has(exit::BAD_INPUT, &["raise `sequences`"]);
}
