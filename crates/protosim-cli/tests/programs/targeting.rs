//! With `targeted`, seeds run the tests that use the network, and faults meet their traffic.

use crate::support::{Project, exit};

const CONFIG: &str = "
machines.db = { run = 'redis-server --protected-mode no', ready.port = 6379 }
faults = { mix = 'application', kinds = ['kill'] }
[workload.suite]
command = '/usr/bin/python3 -m pytest'
targeted = true";

/// The tests begin long after the default `duration`.
const TESTS: &str = r"
import socket, time, pytest

done = []

@pytest.fixture
def db():
    time.sleep(15)
    with socket.create_connection(('db', 6379), timeout=1) as connection:
        for _ in range(20):
            connection.send(b'PING\n')
            assert connection.recv(99)

def test_unit(): done.append(1)
def test_alone(db): pass
def test_dependent(db): assert done
";

#[test_kind::needs(pytest, redis)]
fn seeds_run_the_network_tests_that_pass_alone() {
    let project = Project::new("targeted", CONFIG);
    project.write("test_db.py", TESTS);
    project.run("init").has_in_order(&[
        "duration = \"31s\"",
        "2 tests -> db",
        "test_db.py::test_alone",
        "1 test -> no service",
    ]);

    let output = project.run("sweep --seeds 0..6 --jobs 1 --shrink-limit 0s --max-failures 9");
    output.has(exit::SAFETY, &["2 of 3 tests reach", "test_dependent` needs other tests"]);
    output.lacks("assert []");

    let scenario = r#"{"format": 1, "cluster": {"workloads": {"suite":
        {"tests": ["test_db.py::test_alone"]}}}}"#;
    project.write("one.json", scenario);
    project.run("run one.json").has(exit::OK, &["1 passed"]);
}
