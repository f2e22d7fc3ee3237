//! The damage that a store's faults do later, which only a twin without any fault shows, and the
//! faults that cause it.
//!
//! The store is `log_store.py`. It `renumbers` its rows after a restart. When it packs its log, it
//! may be `hasty` with the rename. A disk error can be `fatal`, or the store `drops` its data.

use serde_json::{Value, json};

use crate::support::exit;
use crate::templates::{run, stop, store};

const WITHOUT_FAULTS: &str = "compared with the same commands without faults";

/// The disk is full during the second batch.
fn full_disk() -> Value {
    json!({"at": "90ms", "do": {"full-disk": {"node": "db"}}, "for": "50ms"})
}

#[test]
fn write_after_a_restart_must_not_replace_an_earlier_one() {
    let batches: &[&[&str]] = &[&["push seq000 a"], &["push seq000 b"]];
    run(&store("", "renumbers", "", ""), batches, &[stop("kill", "50ms")], None)
        .has(exit::SAFETY, &["durable", WITHOUT_FAULTS, "(a restart)", "value/row2"]);
}

#[test]
fn random_values_after_a_restart_are_no_false_alarm() {
    let batches: &[&[&str]] = &[&["push seq000 a"], &["stamp seq000"], &["push seq000 b"]];
    run(&store("", "", "", ""), batches, &[stop("kill", "50ms")], None).exits(exit::OK);
}

#[test]
fn control_connects_again_where_the_run_has_restarted() {
    let project = store("", "", "", "");
    project.edit_config("driver = 'lines --port 7000'", "client = 'python3 -IS {dir}/client.py'");
    project.write(
        "client.py",
        r#"import json, socket, sys
link = None
for line in sys.stdin:
    try:
        link = link or socket.create_connection(("db", 7000)).makefile("rw")
        print(json.loads(line)["value"], file=link, flush=True)
        outcome = {"outcome": "ok", "value": json.loads(link.readline())}
    except (OSError, ValueError):
        link, outcome = None, {"outcome": "unknown"}
    print(json.dumps(outcome), flush=True)
"#,
    );
    let batches: &[&[&str]] = &[&["use seq000 prefix"], &["set seq000 a"]];
    run(&project, batches, &[stop("kill", "50ms")], None).exits(exit::OK).lacks("caveat");
}

#[test_kind::slow]
fn loss_that_a_full_disk_causes_shows_although_no_restart_changes_anything() {
    let batches: &[&[&str]] = &[&["set seq000 a"], &["pack"]];
    run(&store("", "drops", "", ""), batches, &[full_disk()], None)
        .has(exit::SAFETY, &["durable", WITHOUT_FAULTS, "(a disk error)"]);
}

#[test]
fn store_may_report_a_full_disk_and_exit() {
    let project = store("", "fatal", "", "");
    project.edit_config("[machines]", "forbid = ['FATAL']\n[machines]");
    run(&project, &[&["set seq000 a"], &["pack"], &["add seq000 1"]], &[full_disk()], None)
        .has(exit::OK, &["2 comparisons"]);
}

#[test]
fn unanswered_write_may_take_effect_beside_a_random_value() {
    let batches: &[&[&str]] = &[&["set seq000 a"], &["push seq000 b"], &["stamp seq000"]];
    let project = store("", "fatal", "", "");
    project.edit_config("[machines]", "timeout = '50ms'\n[machines]");
    let failed_sync = json!({"at": "90ms", "do": {"write-error": {"node": "db"}}, "for": "50ms"});
    run(&project, batches, &[failed_sync], None).exits(exit::OK);
}

#[test_kind::slow]
fn first_seeds_fill_the_disk_and_kill_at_a_rename() {
    for (mistake, seed, fault) in [("drops", 1, "full-disk"), ("hasty", 4, "kill")] {
        let project = store(mistake, mistake, "", "");
        project.edit_config("\nsync\n", "\npack\n");
        project.run(&format!("run --seed {seed}")).has(exit::SAFETY, &["durable", fault]);
    }
}

#[test]
fn refused_commands_that_depend_on_each_other_are_no_false_alarm() {
    let project = store("", "", "", "");
    project.write(
        "store.py",
        r#"import json, os, socket
is_broken = False
def run(verb, name=""):
    global is_broken
    if verb != "create":
        return json.dumps(os.path.exists(name))
    if is_broken or os.path.exists(name):
        return "error: refused"
    try:
        open(name, "w").close()
    except OSError:
        is_broken = True
        return "error: refused"
    os.sync()
    return "true"
listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0].makefile("rw") as link:
        while line := link.readline():
            print(run(*line.split()), file=link, flush=True)
"#,
    );
    let batches: &[&[&str]] =
        &[&["create seq000"], &["create seq001"], &["create seq002"], &["create seq002"]];
    run(&project, batches, &[full_disk()], None).exits(exit::OK);
}
