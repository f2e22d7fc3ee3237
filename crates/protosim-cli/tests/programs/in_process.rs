//! `protosim test --web-races`: races between the requests that tests make without a network.

use insta::assert_snapshot;

use crate::support::{Project, exit};

const DJANGO: &str = "/usr/bin/python3 -m django test --settings django_site django_views";

fn django() -> Project {
    let project = Project::empty("django");
    project.write("django_site.py", include_str!("in_process/django_site.py"));
    project.write("django_views.py", include_str!("in_process/django_views.py"));
    project
}

/// The two requests come from different tests, each with a mock and a transaction of its own.
#[test_kind::needs(django)]
fn unchanged_django_tests_show_a_lost_update_until_it_is_fixed() {
    let project = django();
    let sweep = project.run(&format!("test --web-races -- {DJANGO}"));
    sweep.has(exit::BAD_HISTORY, &["2 of 2 writing routes", "(auth_user in POST /users/*/first)"]);
    let replay = project.run("replay latest --web-races");
    assert_snapshot!(replay.exits(exit::BAD_HISTORY).redacted());

    project.shell(&format!("FIXED=1 $PROTOSIM test --web-races -- {DJANGO}")).exits(exit::OK);
    project.shell("test ! -e real.db").exits(exit::OK);
}

#[test_kind::needs(django)]
fn django_is_a_known_runner_whose_tests_are_searched_one_by_one() {
    let output = django().run(&format!("test --seeds 0..2 -- {DJANGO}"));
    output.has(exit::OK, &["tests passed · 0 failed", "django_views."]);
}

#[test_kind::needs(django, postgres, psycopg2)]
fn one_url_gives_the_tests_their_database_server() {
    let options = "--web-races --service postgres://shop:secret@localhost:5544/shop";
    let output = django().shell(&format!("PGPORT=5544 $PROTOSIM test {options} -- {DJANGO}"));
    output.has(exit::BAD_HISTORY, &["PostgreSQL (test_shop)", "pauses at django_views.py:19"]);
    output.lacks("secret");
}

#[test_kind::needs(fastapi, flask, sqlalchemy, pytest)]
fn requests_get_their_own_sessions_in_place_of_the_one_of_their_test() {
    let project = Project::empty("sessions");
    project.write("test_likes.py", include_str!("in_process/test_likes.py"));
    let findings = ["(posts in POST /flask/*)", "(posts in POST /fastapi/*)", "at 1 instead of 2"];
    project.run("test --web-races -- /usr/bin/python3 -m pytest").has(exit::BAD_HISTORY, &findings);
}

#[test_kind::needs(flask)]
fn read_before_a_transaction_of_sqlite_is_raced_and_one_inside_it_has_no_verdict() {
    let project = Project::empty("stock");
    project.write("test_stock.py", include_str!("in_process/test_stock.py"));
    let test = "$PROTOSIM test --web-races --jobs 1 -- /usr/bin/python3 -m unittest";
    project.shell(test).has(exit::BAD_HISTORY, &["(stock in POST /orders)"]);
    project
        .shell(&format!("INSIDE=1 {test}"))
        .has(exit::UNKNOWN, &["raced 0 of 1 route: no race could be judged"]);
}

#[test_kind::needs(flask)]
fn limit_and_toggle_are_raced_and_seeded_random_numbers_are_noise() {
    let project = Project::empty("club");
    project.write("test_club.py", include_str!("in_process/test_club.py"));
    let test = "$PROTOSIM test --web-races -v -- /usr/bin/python3 -m unittest";
    let parts = [
        "POST /lockers #1 (double click): passed",
        "POST /lockers #1 (at its limit): failed",
        "Before them, it was sent 3 times",
        "POST /newsletter #1 (double click): failed",
        "POST /tickets #1 (double click): passed",
    ];
    project.shell(test).has(exit::BAD_HISTORY, &parts);
    project.shell(&format!("FIXED=1 {test}")).has(exit::OK, &["raced 3 of 3 routes"]);
}

#[test_kind::needs(fastapi)]
fn background_task_overlaps_the_next_request() {
    let project = Project::empty("backups");
    project.write("test_backups.py", include_str!("in_process/test_backups.py"));
    let output = project.run("test --web-races -- /usr/bin/python3 -m unittest");
    output.has(exit::BAD_HISTORY, &["A then B  A 200, B 409", "`counts.total` at 1 instead of 2"]);
}

#[test_kind::needs(flask, postgres, psycopg2)]
fn open_transaction_of_a_test_is_named() {
    let project = Project::empty("shared");
    project.write("test_visits.py", include_str!("in_process/test_shared_connection.py"));
    let options = "--web-races --service postgres://app@localhost/app";
    let output = project.run(&format!("test {options} -- /usr/bin/python3 -m unittest"));
    output.has(exit::UNKNOWN, &["inside an open transaction of their test"]);
}

#[test_kind::needs(node, redis)]
fn node_test_that_starts_its_own_server_is_raced() {
    let project = Project::empty("node");
    project.write("likes.test.cjs", include_str!("in_process/likes.test.cjs"));
    let output = project.run("test --web-races --service redis://localhost -- node likes.test.cjs");
    output.has(exit::BAD_HISTORY, &["two calls of POST /like", "pauses at likes.test.cjs:"]);
}

#[test_kind::needs(node, redis)]
fn compose_file_contributes_only_its_databases() {
    let project = Project::empty("compose");
    project.write("likes.test.cjs", include_str!("in_process/likes.test.cjs"));
    project.build_image("programs sh redis-server redis-cli; layer; commit; mv image redis");
    let services = "services:
      app: {image: 'oci:missing'}
      cache: {image: 'oci:redis', command: redis-server --protected-mode no, ports: ['6379:6379']}";
    project.write("compose.yaml", services);
    let output = project.run("test --web-races --service compose.yaml -- node likes.test.cjs");
    output.has(exit::BAD_HISTORY, &["two calls of POST /like", " on cache"]);
}

#[test]
fn command_without_requests_has_no_verdict() {
    let project = Project::empty("silent");
    project.run("test --web-races -- true").has(exit::UNKNOWN, &["no HTTP request", "SuperTest"]);
    let output = project.run("test --web-races --service mongodb://localhost -- true");
    output.has(exit::BAD_INPUT, &["use one of postgres, mysql, mariadb, redis"]);
}
