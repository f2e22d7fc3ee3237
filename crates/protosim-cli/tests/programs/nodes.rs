//! The nodes of a test can be late, and `--hostile` breaks their connections.

use test_effort::quick_or_full;

use crate::support::{Output, Project, exit};

fn search(variables: &str, options: &str, test: &str) -> Output {
    let project = Project::empty("project");
    project.write("test_nodes.py", include_str!("nodes/test_nodes.py"));
    project.shell(&format!(
        "{variables} $PROTOSIM test --jobs 1 --shrink-limit 5m --max-failures 1 {options} \
         -- /usr/bin/python3 -m unittest test_nodes.{test}"
    ))
}

#[test]
fn connection_overtakes_another_one_in_the_same_event_loop() {
    search("", "--seeds 14..28", "Cluster.test_order").has(
        exit::SAFETY,
        &["race ", "test_order fails if a message is delayed", "The messages on the network:"],
    );
    search("FIXED=1", quick_or_full("--seeds 14..17", "--seeds 14..28"), "Cluster.test_order")
        .exits(exit::OK);
}

#[test]
fn assertions_count_after_a_reset_only_if_the_test_tolerates_resets() {
    let test = "Cluster.test_retry";
    let hostile = format!("--hostile --seeds {}", quick_or_full("9..11", "6..13"));
    search("", &hostile, test).has(exit::OK, &["network fault"]);
    let tolerant = &format!("{hostile} --tolerates reset");
    search("", tolerant, test).has(exit::SAFETY, &["test_retry fails if a connection is reset"]);
    search("FIXED=1", tolerant, test).exits(exit::OK);
}

/// Checks that a stall at this `moment` delays a `command` by its whole length, but not an `unaffected` one.
fn delays_only(moment: &str, command: &str, unaffected: &str) {
    let stall = format!(r#""node": "c0", "at": "{moment}", "span": "2s""#);
    let step = format!(r#"{{"at": "0s", "do": {{"stall": {{{stall}}}}}}}"#);
    let config =
        "machines.idle.run = 'sleep infinity'\nworkload.suite.command = 'python3 check.py'";
    let project = Project::new("project", config);
    for (code, expected) in [(command, "took 2 s"), (unaffected, "took 0 s")] {
        let script = format!(
            "import os, time\nstart = time.time()\n{code}\nprint(f'took {{time.time() - start:.0f}} s')"
        );
        project.write("check.py", script);
        project.run_steps(&step, "--logs -").has(exit::OK, &[expected]);
    }
}

#[test]
fn sync_can_be_slow() {
    let write = "file = os.open('/tmp/log', os.O_CREAT | os.O_WRONLY); os.write(file, b'entry')";
    delays_only("file-sync", &format!("{write}; os.fsync(file)"), write);
}

#[test]
fn child_process_can_pause() {
    delays_only("child-wakeup", "os.system('sleep 0.01')", "time.sleep(0.01)");
}

#[test]
fn node_learns_its_own_address_by_connecting_to_a_public_one() {
    let script = "import errno, socket
probe = socket.socket(type=socket.SOCK_DGRAM)
probe.connect(('198.51.100.1', 80))
assert probe.getsockname()[0] == socket.gethostbyname(socket.gethostname())
try:
    probe.send(b'hello')
except OSError as error:
    exit(error.errno != errno.ENETUNREACH)
exit(1)";
    let project = Project::empty("project");
    project.write("check.py", script);
    project.run("test --seeds 0..1 -- /usr/bin/python3 check.py").exits(exit::OK);
}
