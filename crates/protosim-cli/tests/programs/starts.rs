//! Programs do not repeat the work of their start.

use std::path::Path;

use crate::support::{Project, exit};

#[test]
fn own_bytecode_is_used_until_its_source_is_edited() {
    let project = Project::new(
        "bytecode",
        "machines.idle.run = 'sleep 1000'
        workload.suite.command = '/usr/bin/python3 -Svc \"import shop\"'",
    );
    project.write("shop.py", "print('version 1')");
    let compile = "touch -d 2020-01-01 shop.py; /usr/bin/python3 -m py_compile shop.py";
    project.shell(compile).exits(exit::OK);
    project.run_calm_with_logs().has(exit::OK, &["version 1"]).lacks("stale for 'shop'");

    project.write("shop.py", "print('version 2')");
    project.run_calm_with_logs().has(exit::OK, &["version 2", "stale for 'shop'"]);
}

#[test]
fn module_in_an_image_keeps_its_time_even_if_its_bytecode_is_stale() {
    let project = Project::new("image", "machines.box.image = 'oci:image'");
    project.build_image(
        r#"programs stat
        cd files; touch -d @1600000000 fresh.py; touch stale.py
        /usr/bin/python3 -m py_compile fresh.py stale.py
        cd ..; layer --mtime=@1600000000
        commit '"Cmd": ["stat", "-c", "%n %Y", "/fresh.py", "/stale.py"]'"#,
    );
    project.run_calm_with_logs().has(exit::OK, &["fresh.py 1600000000", "stale.py 1600000000"]);
}

#[test]
fn warm_restarts_have_their_own_random_bytes_and_later_start_times() {
    let project = Project::new(
        "lives",
        "[machines.db]
        run = 'echo life $$ $(date +%S) $(od -An -N8 -tx8 /dev/urandom); sleep 1000'
        warm_start = true",
    );
    let steps = r#"{"at": "5s", "do": {"kill": {"node": "db"}}, "for": "1s"},
        {"at": "8s", "do": {"power-loss": {"node": "db"}}, "for": "1s"}"#;
    let output = project.run_steps(steps, "--logs -");
    output.exits(exit::OK).has_in_order(&["life 100 00 ", "life 4000600 ", "life 4001100 "]);

    let lives = output.text.lines().filter_map(|line| line.split_once("life "));
    let lives: Vec<Vec<_>> = lives.map(|(_, words)| words.split(' ').collect()).collect();
    assert!(lives.is_sorted_by(|one, next| one[1] < next[1] && one[2] != next[2]), "{lives:?}");
}

#[test]
fn most_seeds_resume_a_warm_suite_with_the_hashes_of_real_starts() {
    const SEEDS: usize = 24;
    let project = Project::new(
        "suite",
        "machines.idle.run = 'sleep 1000'
        [workload.suite]
        command = 'i=0; while [ $((i += 1)) -lt 200 ]; do : >/dev/null; done; sleep 1'
        warm_start = true",
    );
    let hashes = format!("hashes --profile calm --seeds 0..{SEEDS}");
    let output = project.run_with(&[("PROTOSIM_LOG", Path::new("debug"))], &hashes);
    let cold = project.run(&format!("{hashes} --cold"));
    let expected = Vec::from_iter(cold.text.lines().filter(|line| line.ends_with(" pass")));
    assert_eq!(expected.len(), SEEDS);
    output.has(exit::OK, &expected);

    // One seed saves the start, and at least one starts cold.
    let resumed = output.text.matches("resuming a saved start").count();
    assert!((SEEDS / 2..SEEDS - 1).contains(&resumed), "{resumed} seeds resume");
}
