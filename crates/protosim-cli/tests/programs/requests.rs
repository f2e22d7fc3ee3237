//! Races between the HTTP requests of a suite.

use insta::assert_snapshot;

use crate::support::{Output, Project, exit};

/// Sends one request, and prints the body of its response.
const CLIENT: &str = r#"#!/bin/bash
exec 3<>/dev/tcp/web/8000
cat <<<"$1 $2 HTTP/1.0"$'\r\nHost: web:8000\r\n\r' >&3
tail -1 <&3"#;

const LIKE: &str = "./send POST /like";

fn likes(variants: &str, suite: &str) -> Project {
    let config = format!(
        "machines.web.run = '/usr/bin/python3 -S {{dir}}/likes.py {variants}'
        machines.web.ready.port = 8000
        [workload.suite]
        command = '{suite}'
        races = true"
    );
    let project = Project::new("likes", &config);
    project.write("likes.py", include_str!("requests/likes.py"));
    project.write_executable("send", CLIENT);
    project
}

#[test]
fn double_click_loses_an_update_in_sqlite() {
    let output = likes("", LIKE).run("run --seed 0");
    assert_snapshot!(output.exits(exit::BAD_HISTORY).redacted());
}

#[test_kind::slow]
fn secret_in_a_path_stays_out_of_the_name_of_its_route() {
    let project = likes("", &format!("{LIKE}/$HOOK_TOKEN"));
    project.append_config("environment.HOOK_TOKEN = 'marker-hook'");
    let output = project.run("sweep --seeds 0..1 --out out");
    output.has(exit::BAD_HISTORY, &["POST /like/*"]);
    crate::secrets::saved(&project, &output);

    let scenario = project.shell("cat out/failures/*/scenario.json").text;
    assert!(scenario.contains("POST /like/* #1"), "{scenario}");
    project.write("plain.json", scenario.replace("/like/*", "/like/marker-hook"));
    project.run("replay plain.json").exits(exit::BAD_HISTORY);
}

#[test_kind::slow]
fn stored_race_replays_until_it_is_fixed() {
    let project = likes("wal", &format!("./send POST /reset; {LIKE}; ./send POST /reset"));
    project.run("sweep --out out").has(exit::BAD_HISTORY, &["(posts in POST /like)"]);
    project.shell("mkdir regressions; cp out/failures/*/scenario.json regressions").exits(exit::OK);
    project
        .run("replay regressions/scenario.json --logs -")
        .has(exit::BAD_HISTORY, &["`posts.likes` at 1 instead of 2"]);

    project.edit_config("wal", "wal locked");
    let pairs = "pairs: 1 had no quota to exceed · 1 passed";
    project.run("sweep").has(exit::OK, &[pairs, "skipped as a fixture: POST /reset"]);
}

#[test_kind::slow]
fn two_successes_fail_if_either_order_refuses_one() {
    let output = likes("single", &format!("{LIKE}/ann; {LIKE}/bob")).run("run --seed 2");
    output.has(exit::BAD_HISTORY, &["POST /like/ann and POST /like/bob both succeed"]);
    likes("single graphql", LIKE).run("run --seed 0").has(exit::BAD_HISTORY, &["both succeed"]);
}

/// Runs the sweep of an application in `requests/`, whose suite sends these requests.
fn sweep(server: &str, requests: &[&str]) -> Output {
    let suite = Vec::from_iter(requests.iter().map(|request| format!("./send {request}")));
    let project = likes("", &suite.join("; "));
    project.write("likes.py", server);
    project.run("sweep --jobs 1 --count-failures")
}

#[test]
fn deletion_that_an_acknowledged_write_would_have_prevented_is_not_excused() {
    let requests = ["POST /folder/file", "DELETE /folder/file", "DELETE /folder"];
    let output = sweep(include_str!("requests/folders.py"), &requests);
    output.has(
        exit::BAD_HISTORY,
        &["1 failed", "(files in DELETE /folder)", "3 of 3 writing routes"],
    );
}

#[test]
fn pair_that_conflicts_is_also_held_between_its_reads() {
    let output = sweep(include_str!("requests/revisions.py"), &["PATCH /a", "PATCH /b"]);
    output.has(exit::BAD_HISTORY, &["(doc in PATCH /a)"]);
}

#[test]
fn race_in_statistics_is_only_a_note() {
    let output = likes("locked counted", LIKE).run("sweep --jobs 1");
    output.has(exit::OK, &["tolerated: races in `daily_stats`"]);
}

#[test]
fn server_that_cannot_race_does_not_pass() {
    let output = likes("serial", LIKE).run("sweep --jobs 1 --count-failures");
    output.has(exit::UNKNOWN, &["no two requests raced", "several threads or workers"]);
}

#[test]
fn kill_between_two_commits_is_not_repaired_by_a_retry() {
    let output = likes("receipts", LIKE).run("run --seed 2");
    output.has(exit::BAD_HISTORY, &["Partial write", "the server is killed before"]);
}

#[test_kind::slow]
fn data_outside_a_known_database_needs_a_dump() {
    let project = likes("memory", LIKE);
    project.run("run --seed 0").has(exit::UNKNOWN, &["Set `dump`"]);
    project.append_config("dump = './send GET /'");
    project.run("run --seed 0").has(exit::BAD_HISTORY, &["`dump.likes` at 1 instead of 2"]);
}

#[test]
fn suite_without_requests_is_told_so() {
    let config = "machines.web.run = 'sleep 999'\n[workload.suite]\ncommand = 'true'\nraces = true";
    let project = Project::new("silent", config);
    project.run("sweep").has(exit::UNKNOWN, &["the suite sent no HTTP request", "Django"]);
    project.edit_config("'true'", "'false'");
    project.run("sweep").has(exit::SAFETY, &["suite-passes"]);
    project.edit_config("races = true", "dump = 'true'");
    project.run("sweep").has(exit::BAD_INPUT, &["add `races = true`"]);
}

#[test_kind::needs(postgres, psycopg2)]
fn example_has_five_mistakes_and_their_fixes() {
    let project = Project::empty("tickets");
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/tickets");
    project.shell(&format!("cd {example}; cp *.py *.sql *.toml $OLDPWD")).exits(exit::OK);
    let signatures = [
        "(users in POST /configure)",
        "(users in POST /redeem)",
        "(tickets in POST /book)",
        "(users in POST /refund)",
        "(unhandled constraint violation: users_pkey)",
    ];
    project.run("sweep --jobs 1 --count-failures").has(exit::BAD_HISTORY, &signatures);
    project.run("sweep --jobs 1 --count-failures --set handlers=fixed").exits(exit::OK);
}
