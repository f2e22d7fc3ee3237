//! Known services start from one word, and a suite that lacks one is told which.

use crate::support::{Project, exit};

/// A project whose only test needs Redis.
fn project() -> Project {
    let project = Project::empty("project");
    project.write(
        "test_cache.py",
        "import socket, unittest

class T(unittest.TestCase):
    def test_counts(self):
        with socket.create_connection(('localhost', 6379)) as redis:
            redis.sendall(b'INCR visits\\r\\n')
            self.assertEqual(redis.recv(99), b':1\\r\\n')
",
    );
    project
}

#[test]
fn refused_connection_and_workflow_both_suggest_the_option() {
    let project = project();
    let workflow = "jobs:
      test:
        services:
          db: {image: 'postgres:17', env: {POSTGRES_DB: shop}, ports: ['5432:5432']}";
    project.write(".github/workflows/ci.yml", workflow);
    project.run("test --seeds 0..1 -- python3 -m unittest").has(
        exit::SAFETY,
        &["--service redis", "`--service postgres://postgres@localhost:5432/shop`"],
    );
}

#[test_kind::needs(redis)]
fn each_run_gets_an_empty_server_on_localhost() {
    project().run("test --service redis --seeds 0..3 -- python3 -m unittest").exits(exit::OK);
}

#[test_kind::needs(postgres)]
fn urls_with_one_port_share_a_server() {
    let project = Project::empty("project");
    project.write("check.sh", "psql -c 'select 1' && psql -U other -c 'select 1' second");
    let services =
        "--service postgres://app@localhost/first --service postgres://other@localhost/second";
    project.run(&format!("test {services} --seeds 0..1 -- sh check.sh")).exits(exit::OK);
    project
        .run("test --service postgres --service redis://localhost:5432 -- true")
        .has(exit::BAD_INPUT, &["two services use the port 5432"]);
}

#[test_kind::needs(redis)]
fn file_names_its_services_in_the_same_way() {
    let project = with_service("redis");
    project.write("check.sh", "test \"$(redis-cli -u \"$REDIS_URL\" ping)\" = PONG");
    project.run_calm_with_logs().exits(exit::OK);
}

/// A project whose suite is the script `check.sh`, beside this service.
fn with_service(service: &str) -> Project {
    let config = format!("services = ['{service}']\nworkload.suite.command = 'sh check.sh'");
    Project::new("project", &config)
}

#[test_kind::needs(postgres)]
fn postgres_has_the_locale_of_the_official_image() {
    let project = with_service("postgres://me%40corp@[::1]/my%20%22app%22");
    // The position of `_z` tells glibc's en_US.utf8 from ICU's default.
    project.write(
        "check.sh",
        r#"set -ex
        check() { test "$(psql -Atc "SELECT $1" "$DATABASE_URL")" = "$2"; }
        check "string_agg(name, ' ' ORDER BY name) FROM unnest('{_z,Bob,ann}'::text[]) name" \
            'ann Bob _z'
        check "'Émile' ILIKE 'émile'" t
        check "current_user, current_database()" 'me@corp|my "app"'"#,
    );
    project.run_calm_with_logs().exits(exit::OK);
}

#[test_kind::needs(mariadb)]
fn mariadb_knows_time_zones_like_the_official_image() {
    let project = with_service("mariadb");
    project.write(
        "check.sh",
        r#"query="SELECT HOUR(CONVERT_TZ('2020-01-01', 'UTC', 'Asia/Tokyo'))"
        test "$(mariadb --no-defaults -Ne "$query" test)" = 9"#,
    );
    project.run_calm_with_logs().exits(exit::OK);
}
