//! The name server and its faults, with the resolver of the C library.

use crate::Project;

const FILE: &str = "faults = ['dns']\nparameters.mistake = 'none'\n\
    dns.names.'api.internal' = ['web']\n\
    machines.web = { count = 2, run = 'python3 -S {dir}/dns.py server', ready.port = 80 }\n\
    workload.command = 'python3 -S {dir}/dns.py client {mistake}'\n";

const MOVE: &str = r#""move-name": {"name": "api.internal", "to": "web-1"}"#;

fn project(name: &str, file: &str) -> Project {
    let project = Project::new(name, file);
    project.write("dns.py", include_str!("dns.py"));
    project
}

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
        project.run_steps(&step(fault), "").has(0, &[]);
        project.run_steps(&step(fault), &format!("--set mistake={mistake}")).has(10, &[evidence]);
    }
    for other in
        [r#""fail-dns": {"node": "web-0"}"#, r#""fail-dns": {"node": "c0", "name": "web-0"}"#]
    {
        project.run_steps(&step(other), "--set mistake=gives-up").has(0, &[]);
    }
}

#[test]
fn old_address_serves_for_twice_the_time_to_live() {
    let project = project("move", &format!("{FILE}dns.ttl = '5s'"));
    project
        .run_steps(&step(MOVE), "--logs -")
        .has(0, &["web-0 at 10.0.0.100", "web-1 at 10.0.0.101"]);
    let stale = project.run_steps(&step(MOVE), "--logs - --set mistake=caches");
    assert_eq!(stale.has(0, &[]).1.matches("served by web-0").count(), 20);
}

#[test]
fn seeds_find_each_mistake() {
    let project = project("seeds", FILE);
    let sweep = |mistake| {
        project.run(&format!(
            "sweep --seeds 0..16 --shrink-limit 0s --max-failures 1 --set mistake={mistake}"
        ))
    };
    sweep("none").has(0, &[]);
    sweep("caches").has(10, &["move-name api.internal to {web-1}"]);
    sweep("gives-up").has(10, &["the lookup has failed"]);
    sweep("ignores-time").has(10, &["the lease has ended"]);
}

#[test]
fn machines_resolve_each_other_and_reach_their_own_name() {
    let file = "dns.names.'api.internal' = ['web']\n\
        [machines.web]\nrun = 'python3 -S {dir}/dns.py server'\naliases = ['www.example']\n\
        check = 'python3 -S {dir}/dns.py client none'\n[workload]\n\
        command = '! grep web /etc/hosts && ! getent hosts db && getent hosts WWW.example 10.0.0.1'";
    let expected = ["10.0.0.1        WWW.example", "10.0.0.1        web", "served by web"];
    project("names", file).run("run --seed 0 --profile calm --logs -").has(0, &expected);
}

#[test]
fn own_name_server_is_asked() {
    let file = "machines.ns.run = 'python3 -S {dir}/dns.py name_server'\n[workload]\n\
        files.'/etc/resolv.conf' = 'nameserver {address.ns}'\ncommand = 'getent ahostsv4 a.test'";
    project("own", file).run("run --seed 0 --profile calm --logs -").has(0, &["10.1.2.3"]);
}

#[test]
fn faults_and_names_without_effect_are_refused() {
    let plain = "machines.web = { count = 2, run = 'sleep 9' }\n";
    for (keys, fault, message) in [
        ("", MOVE, "add `[dns]`"),
        ("faults = ['dns']", MOVE, "`dns` in `faults` has no effect"),
        ("[dns]", MOVE, "`api.internal` cannot move"),
        ("[dns]", r#""fail-dns": {"node": "all", "name": "db"}"#, "unknown name `db`"),
        ("dns.names.'api.internal' = ['web-0']", MOVE, "can only move to one of: web-0"),
        ("dns.names.web-0 = ['web']", MOVE, "a machine has this name"),
        ("dns.names.api = []", MOVE, "expected the kinds or machines"),
        ("dns.ttl = '1500ms'", MOVE, "whole seconds"),
    ] {
        Project::new("bad", &format!("{plain}{keys}"))
            .run_steps(&step(fault), "")
            .has(2, &[message]);
    }
}
