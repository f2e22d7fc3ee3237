//! The simulated name server and its faults, with the resolver of the C library.
//!
//! `dns.py` is the server and the client. The parameter `mistake` gives the client a bug: it
//! `caches` an address forever, `gives-up` after a failed lookup, or `ignores-time` that a lookup
//! takes.

use insta::assert_snapshot;

use crate::support::{Project, exit};

const FILE: &str = "faults.kinds = ['dns']\nparameters.mistake = 'none'\n\
    faults.dns.names.'api.internal' = ['web']\n\
    machines.web = { count = 2, run = 'python3 -S {dir}/dns.py server', ready.port = 80 }\n\
    workload.suite.command = 'python3 -S {dir}/dns.py client {mistake}'\n";

const MOVE: &str = r#""move-name": {"name": "api.internal", "to": "web-1"}"#;

fn project(name: &str, file: &str) -> Project {
    let project = Project::new(name, file);
    project.write("dns.py", include_str!("dns.py"));
    project
}

/// The steps of a scenario in which the fault lasts from 1.2 s to 5 s.
fn step(fault: &str) -> String {
    format!(r#"{{"at": "1200ms", "do": {{{fault}}}}}, {{"at": "5s", "do": {{"heal": {{}}}}}}"#)
}

#[test]
fn each_fault_fails_the_program_with_its_mistake_and_no_correct_one() {
    let project = project("steps", FILE);
    for (fault, mistake, evidence) in [
        (MOVE, "caches", "uses 10.0.0.100, an expired address of api.internal"),
        (
            r#""slow-dns": {"node": "c0", "by": "3s"}"#,
            "ignores-time",
            "api.internal, which takes 3",
        ),
        (r#""fail-dns": {"node": "all", "name": "api.internal"}"#, "gives-up", "gets SERVFAIL"),
        (r#""fail-dns": {"node": "c0", "how": "nxdomain"}"#, "gives-up", "gets NXDOMAIN"),
        (r#""fail-dns": {"node": "c0", "how": "timeout"}"#, "ignores-time", "gets no answer"),
    ] {
        project.run_steps(&step(fault), "").exits(exit::OK);
        project
            .run_steps(&step(fault), &format!("--set mistake={mistake}"))
            .has(exit::SAFETY, &[evidence]);
    }
    for other in
        [r#""fail-dns": {"node": "web-0"}"#, r#""fail-dns": {"node": "c0", "name": "web-0"}"#]
    {
        project.run_steps(&step(other), "--set mistake=gives-up").exits(exit::OK);
    }
}

#[test]
fn old_address_serves_for_twice_the_time_to_live() {
    let project = project("move", &format!("{FILE}faults.dns.ttl = '5s'"));
    project
        .run_steps(&step(MOVE), "--logs -")
        .has(exit::OK, &["web-0 at 10.0.0.100", "web-1 at 10.0.0.101"]);
    let stale = project.run_steps(&step(MOVE), "--logs - --set mistake=caches");
    assert_eq!(stale.exits(exit::OK).text.matches("served by web-0").count(), 20);
}

#[test_kind::slow]
fn seeds_find_each_mistake() {
    let project = project("seeds", FILE);
    let sweep = |mistake| {
        project.run(&format!(
            "sweep --seeds 0..16 --shrink-limit 0s --max-failures 1 --set mistake={mistake}"
        ))
    };
    sweep("none").exits(exit::OK);
    sweep("caches").has(exit::SAFETY, &["move-name api.internal to {web-1}"]);
    sweep("gives-up").has(exit::SAFETY, &["the lookup has failed"]);
    sweep("ignores-time").has(exit::SAFETY, &["the lease has ended"]);
}

#[test]
fn machines_resolve_each_other_and_reach_their_own_name() {
    let file = "faults.dns.names.'api.internal' = ['web']\n\
        [machines.web]\nrun = 'python3 -S {dir}/dns.py server'\naliases = ['www.example']\n\
        [checks.own-name]\non = 'web'\n\
        command = 'python3 -S {dir}/dns.py client none >out && grep -q served.by.web out'\n\
        [workload.suite]\n\
        command = '! grep web /etc/hosts && ! getent hosts db && getent hosts WWW.example 10.0.0.1'";
    let expected = ["10.0.0.1        WWW.example", "10.0.0.1        web"];
    project("names", file).run_calm_with_logs().has(exit::OK, &expected);
}

#[test]
fn own_name_server_is_asked() {
    let file = "machines.ns.run = 'python3 -S {dir}/dns.py name_server'\n[workload.suite]\n\
        files.'/etc/resolv.conf' = 'nameserver {address.ns}'\ncommand = 'getent ahostsv4 a.test'";
    project("own", file).run_calm_with_logs().has(exit::OK, &["10.1.2.3"]);
}

#[test]
fn faults_and_names_without_effect_are_refused() {
    let plain = "machines.web = { count = 2, run = 'sleep 9' }\n";
    let mut errors = String::new();
    for (keys, fault) in [
        ("[faults]", MOVE),
        ("faults.kinds = ['dns']", MOVE),
        ("[faults.dns]", MOVE),
        ("[faults.dns]", r#""fail-dns": {"node": "all", "name": "db"}"#),
        ("faults.dns.names.'api.internal' = ['web-0']", MOVE),
        ("faults.dns.names.web-0 = ['web']", MOVE),
        ("faults.dns.names.api = []", MOVE),
        ("faults.dns.ttl = '1500ms'", MOVE),
    ] {
        let project = Project::new("bad", &format!("{plain}{keys}"));
        errors += &project.run_steps(&step(fault), "").error_for(keys);
    }
    assert_snapshot!(errors);
}
