//! A store as its own model: templates, dumps and twins.

use serde_json::{Value, json};

use crate::{Done, Project};

const TEMPLATES: &str = "templates.all = '''\n> set {id} 0\nadd {id} {1|2|3}\nset {id} {a|b}\n\
                         stamp {id}\nsync\n'''\ndump.value = 'get {id}'\nsettle = '10ms'";

/// `log_store.py` with these mistakes. `machines` has further keys, and `workload` too.
fn store(name: &str, mistakes: &str, machines: &str, workload: &str) -> Project {
    let file = format!(
        "[machines]\ndb.run = 'python3 -IS {{dir}}/store.py {mistakes}'\ndb.ready.port = 7000\n\
         {machines}\n[workload]\ndriver = 'lines --port 7000'\nsequences = 10\n{TEMPLATES}\n{workload}"
    );
    let project = Project::new(name, &file);
    project.write("store.py", include_str!("log_store.py"));
    project
}

/// Runs batches that are 100 ms apart. A power loss keeps nothing that was not synced.
fn run(project: &Project, batches: &[&[&str]], steps: &[Value], backup: Option<&str>) -> Done {
    let batch = |(slot, commands)| json!({"at": format!("{}ms", 100 * slot), "commands": commands});
    let batches: Vec<_> = batches.iter().enumerate().map(batch).collect();
    let cluster = json!({"batches": batches, "keeps": "nothing", "backup": backup});
    let scenario = json!({"format": 1, "cluster": cluster, "duration": "5s", "steps": steps});
    project.write("steps.json", scenario.to_string());
    project.run("run steps.json")
}

fn stop(fault: &str, at: &str) -> Value {
    json!({"at": at, "do": {fault: {"node": "db"}}, "for": "10ms"})
}

/// Stamps have the time and a random number, so only a twin can know them.
#[test]
fn correct_store_passes_with_all_faults() {
    let machines = "db.backup = 'cp all.log backup || : >backup; sync'\n\
                    db.restore = 'cp backup all.log'\n\
                    copy = { run = 'python3 -IS {dir}/store.py follow', ready.port = 7000 }";
    let project = store("", "", machines, "servers = ['db', 'copy']");
    project
        .run("sweep --seeds 0..12 --jobs 2 -v --shrink-limit 0s")
        .has(0, &["power-loss", "kill", "comparison"]);
}

#[test]
fn difference_is_shrunk_to_its_arguments_and_named_by_its_path() {
    let project = store("", "miscounts", "", "");
    let done = project.run("sweep --profile calm --jobs 1");
    done.has(10, &["the dump differs at value/*", "add seq", " 2  -> ", "and 1 request"]);
    done.has(10, &["before  2", "after   1"]);
    store("masked", "miscounts", "", "mask = ['^value/']").run("run --seed 0").has(0, &["0 were"]);
}

#[test]
fn difference_that_each_restart_shows_is_not_blamed_on_a_power_loss() {
    let done = run(
        &store("", "miscounts", "", ""),
        &[&["add seq000 2"]],
        &[stop("power-loss", "1s")],
        None,
    );
    assert!(!done.has(10, &["same-after-restart"]).1.contains("durable"), "{}", done.1);
}

#[test]
fn difference_leaves_out_what_a_power_loss_may_take() {
    let project = store("allowed", "miscounts lazy", "", "durable_after = 'sync'");
    let batches: &[&[&str]] = &[&["add seq000 2"], &["sync"], &["stamp seq000"]];
    let done = run(&project, batches, &[stop("power-loss", "1s")], None);
    assert!(!done.has(10, &["same-after-restart"]).1.contains("value/stamp"), "{}", done.1);
}

#[test]
fn command_that_reaches_only_the_restarted_store_is_no_false_alarm() {
    // The power fails while the client connects, and its second SYN is answered.
    let (project, crash) = (store("reconnected", "", "", ""), [stop("power-loss", "100010us")]);
    let done = run(&project, &[&["set seq000 a"], &["stamp seq000"]], &crash, None);
    done.has(0, &["a command whose outcome is unknown"]);
}

#[test]
fn power_loss_may_take_only_what_the_promise_allows() {
    let batches: &[&[&str]] = &[&["set seq000 a"], &["sync"], &["set seq000 b", "set seq001 b"]];
    let (crash, lost) =
        ([stop("power-loss", "1s")], "after a power loss, an acknowledged command is lost");
    run(&store("strict", "lazy", "", ""), batches, &crash, None).has(10, &["durable", lost]);
    run(&store("kill", "lazy", "", ""), batches, &[stop("kill", "1s")], None).has(0, &[]);
    run(&store("barrier", "lazy", "", "durable_after = 'sync'"), batches, &crash, None).has(0, &[]);
    run(&store("young", "lazy", "", "durable_after = '850ms'"), batches, &crash, None).has(0, &[]);
    run(&store("old", "lazy", "", "durable_after = '750ms'"), batches, &crash, None)
        .has(10, &[lost]);
    let single = ["lost although later ones are not", "(a power loss)"];
    run(&store("single", "lazy splits", "", ""), batches, &crash, None).has(10, &single);
    let hole = "a command of seq000 is lost, although a later one of seq001 is not";
    run(&store("hole", "lazy splits", "", "durable_after = 'sync'"), batches, &crash, None)
        .has(10, &[hole]);
}

#[test]
fn power_loss_can_wait_for_a_reply_that_comes_before_a_sync() {
    let on = json!({"moment": "event", "kind": "Unsynced"});
    let step = [json!({"on": on, "do": {"power-loss": {"node": "db"}}, "for": "10ms"})];
    let batches: &[&[&str]] = &[&["set seq000 a"]];
    run(&store("lazy", "lazy", "", ""), batches, &step, None)
        .has(10, &["replies before /data/all.log"]);
    run(&store("correct", "", "", ""), batches, &step, None).has(2, &["the trigger never fired"]);
}

#[test]
fn replica_upgrade_and_backup_each_have_a_property() {
    let batches: &[&[&str]] = &[&["add seq000 2"], &["add seq000 2"]];
    let wrong = "python3 -IS {dir}/store.py miscounts";
    let copy = format!("copy = {{ run = '{wrong} follow', ready.port = 7000 }}");
    let replica = store("replica", "", &copy, "servers = ['db', 'copy']");
    run(&replica, batches, &[], None).has(10, &["replicas-converge", "db    4", "copy  2"]);
    let upgrade = store("upgrade", "", &format!("db.upgrade = '{wrong}'"), "");
    run(&upgrade, batches, &[stop("upgrade", "1s")], None).has(10, &["same-after-upgrade"]);

    let backup = |name, then: &str| {
        let keys = format!("db.backup = 'cp all.log b; {then}'\ndb.restore = 'cat b >all.log; :'");
        run(&store(name, "", &keys, ""), batches, &[], Some("50ms"))
    };
    backup("synced", "sync").has(0, &[]);
    backup("unsynced", ":").has(10, &["after the restore of a backup, an acknowledged command"]);
    backup("edited", "sed -i s/2/7/ b; sync").has(10, &["same-after-restore"]);
    backup("fails", "echo no room >&2; false").has(12, &["`backup` fails", "no room"]);
}

#[test]
fn templates_without_a_driver_are_commands_for_the_shell() {
    let project = store("", "miscounts", "", "");
    project
        .write("ask", "exec 3<>/dev/tcp/$1/7000; shift; echo $* >&3; head -1 <&3 | grep -v error");
    let file = project.read("protosim.toml").replace("driver = 'lines --port 7000'", "");
    project.write("protosim.toml", file.replace("'get", "'bash {dir}/ask {server} get"));
    let ask = |command| format!("bash {}/ask {{server}} {command}", project.0.display());
    run(&project, &[&[&ask("add seq000 1"), &ask("no seq001")]], &[], None).has(0, &["(50 %)"]);
    run(&project, &[&[&ask("add seq000 2")]], &[], None).has(10, &["differs at value/*"]);
}

#[test]
fn client_has_operations_and_verdicts_of_its_own() {
    let project = Project::new(
        "",
        "machines.db.run = 'sleep 1000'\n[workload]\nclient = 'sh {dir}/client'\n\
         templates.bank = 'transfer {id} {1|2|500} {quietly|}'",
    );
    project.write(
        "client",
        r#"while read -r line; do case $line in *500*)
           echo '{"violation": "no-overdraft", "message": "the balance is -400"}';; esac
           echo '{"outcome": "ok"}'; done"#,
    );
    let parts = ["FAIL  seed 0  no-overdraft", "balance is -400", "500 to db", "and 1 request"];
    project.run("sweep --profile calm --jobs 1").has(10, &parts);
}

#[test]
fn run_in_which_all_commands_are_errors_has_a_caveat() {
    run(&store("", "", "", ""), &[&["no seq000"]], &[], None).has(0, &["no command has succeeded"]);
}

#[test]
fn mistakes_in_the_keys_have_a_place_and_a_remedy() {
    for (keys, words) in [
        ("templates.a = 'true {id}'", "nothing would be compared"),
        ("templates.a = 'true {v}'\ndump.a = 'true'", "there is no domain `v`, in `true {v}`"),
        ("templates.a = 'true {a|b'\ndump.a = 'true'", "never closed"),
        ("templates.a = '{v}'\ndomains.v = 'a{v}'\ndump.a = 'true'", "refers to itself"),
        ("templates.a = '> true'\ndump.a = 'true'", "belongs to no sequence"),
        ("templates.a = ''\ndump.a = 'true'", "expected a command on each line"),
        ("templates.a = 'a'\ndump.a = 'a'\nmodel = 'set'", "`model` has no effect"),
        ("templates.a = 'a'\ndump.a = 'a'\ndriver = 'sqlite'", "with `templates`, use one of"),
        ("command = 'true'\nmask = ['a']", "`mask` has no effect"),
        ("command = 'true'\n[machines.b]\nrun = 'true'\nbackup = 'true'", "set both"),
    ] {
        let project = Project::new("", &format!("machines.a.run = 'sleep 9'\n[workload]\n{keys}"));
        project.run("run --seed 0").has(2, &[words, "protosim.toml:"]);
    }
    let twice = run(&store("", "", "", ""), &[&["set seq000 a", "set seq000 b"]], &[], None);
    twice.has(2, &["a batch has one command of a sequence"]);
}

#[test]
fn pass_says_what_it_has_not_compared() {
    let batches: &[&[&str]] = &[&["set seq000 a"]];
    let edited = |name, old, new| {
        let project = store(name, "", "", "");
        project.write("protosim.toml", project.read("protosim.toml").replace(old, new));
        run(&project, batches, &[], None)
    };
    edited("typo", "'get {id}'", "'no {id}'").has(0, &["no command of the dump has succeeded"]);
    edited("no-stop", "[machines]", "faults = []\n[machines]").has(0, &["no dump was compared"]);
    let slow = store("slow", "", "db.backup = 'sleep 2'\ndb.restore = 'true'", "");
    run(&slow, batches, &[stop("kill", "1s")], Some("50ms")).has(0, &["has interrupted it"]);
}
