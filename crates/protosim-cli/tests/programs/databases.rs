//! Real databases in the simulator: reading their rows, and following their statements.

use protosim_cluster::Simulation;
use protosim_engine::engine::Time;
use protosim_traffic::state::{State, Table};
use serde_json::Value;

use crate::simulation::{calm, load};
use crate::support::{CALM, Project, exit};

const IDLE: &str = "[workload.suite]\ncommand = 'sleep 9'";

const POSTGRES: &str = r#"
path = ["/usr/lib/postgresql/*/bin"]
[machines.db]
environment = { POSTGRES_USER = "app", PGPASSWORD = "secret" }
setup = [
  "echo secret > password; initdb --no-sync -U app --auth md5 --pwfile password /data/pg",
  "echo host all all all trust >> pg/pg_hba.conf",
]
run = "postgres -D /data/pg -h 0.0.0.0 -p 6000 -k /tmp"
ready.log = "ready to accept connections"
"#;

fn boot(project: &Project) -> Simulation {
    let cluster = load(project);
    let mut run = Simulation::boot(&cluster, &calm(&cluster)).unwrap();
    assert!(run.has_booted(), "{:?}", run.finish().verdict);
    run.run_until(Time::ZERO);
    run
}

fn exec(run: &mut Simulation, command: &str) -> Vec<String> {
    let execution = run.exec("db", command).unwrap();
    assert!(execution.stderr.is_empty(), "{execution:?}");
    execution.stdout
}

/// Describes the databases after the command `fill`, and then the effect of `change`.
fn contents_and_changes(config: &str, fill: &str, change: &str) -> String {
    let mut run = boot(&Project::new("db", &format!("{config}\n{IDLE}")));
    let mut early = run.fork();
    exec(&mut run, fill);
    let databases = run.databases();
    assert_eq!(early.dump(&databases), Ok(State::default()));

    let before = run.dump(&databases).unwrap();
    let mut lines = Vec::from_iter(databases.iter().map(|(_, database)| database.to_string()));
    for (name, Table { key, generated, references, rows }) in &before.tables {
        lines.push(format!("{name}: key {key:?}, generated {generated:?}, {references:?}"));
        lines.extend(rows.iter().map(|row| format!("  {row}")));
    }

    exec(&mut run, change);
    let undisturbed = run.fork();
    for change in run.dump(&databases).unwrap().changes_since(&before) {
        let sign = if change.added { '+' } else { '-' };
        lines.push(format!("{sign} {} {}", change.table, Value::from(change.row)));
    }
    assert_eq!(run.finish().trace_hash, undisturbed.finish().trace_hash);
    lines.join("\n")
}

#[test_kind::needs(postgres)]
fn postgres_rows() {
    let psql = "psql -q -h /tmp -p 6000 -U app";
    let fill = format!(
        r#"{psql} postgres <<'END'
        CREATE DATABASE shop;
        \c shop
        CREATE TABLE "User" (id serial PRIMARY KEY, t text, data json, raw bytea);
        CREATE SCHEMA other;
        CREATE TABLE other.likes (who int REFERENCES "User");
        CREATE VIEW derived AS SELECT 1;
        INSERT INTO "User" VALUES (DEFAULT, E'é\nend', E'{{"a":\n1}}', '\x00ff');
        INSERT INTO other.likes VALUES (1);"#
    );
    let change = format!(
        "{psql} shop -c 'INSERT INTO other.likes VALUES (1)'
        (echo 'BEGIN; DELETE FROM other.likes;'; sleep 99) | {psql} shop & sleep 1"
    );
    insta::assert_snapshot!(contents_and_changes(POSTGRES, &fill, &change));
}

#[test_kind::needs(mariadb)]
fn mariadb_rows() {
    let config = r#"[machines.db]
        environment.MARIADB_ROOT_PASSWORD_FILE = "/data/password"
        setup = """echo secret > password; mariadb-install-db --no-defaults --datadir=/data/db \
            --skip-test-db --auth-root-authentication-method=normal --innodb-log-file-size=4M"""
        files.init = "SET PASSWORD FOR root@localhost = PASSWORD('secret');"
        run = """mariadbd --no-defaults --datadir=/data/db --socket=own.sock \
            --init-file=/data/init --innodb-log-file-size=4M"""
        ready.log = "ready for connections""#;
    let client =
        "mariadb --no-defaults --default-character-set=utf8 -S db/own.sock -uroot -psecret";
    let fill = format!(
        r"{client} <<'END'
        CREATE DATABASE shop; USE shop;
        CREATE TABLE `order` (id serial PRIMARY KEY, `it's` text, data json, raw blob, flag bit,
            padded int zerofill, day date);
        CREATE TABLE likes (what bigint unsigned, FOREIGN KEY (what) REFERENCES `order` (id));
        CREATE VIEW derived AS SELECT 1;
        INSERT INTO `order` VALUES (1, 'é\nend', '[1]', x'00ff', 1, 7, '2024-02-29');
        INSERT INTO `order` (raw) VALUES ('text');
        INSERT INTO likes VALUES (1);"
    );
    let change = format!(
        "{client} shop -e 'UPDATE likes SET what = 2'
        {client} shop -e 'BEGIN; DELETE FROM likes; DO SLEEP(99)' & sleep 1"
    );
    insta::assert_snapshot!(contents_and_changes(config, &fill, &change));
}

#[test_kind::needs(redis)]
fn redis_keys() {
    let server = "[machines.db]\nrun = 'redis-server --requirepass secret'\nready.port = 6379";
    let locked = server.replace("secret", "$(uname)");
    let mut run = boot(&Project::new("locked", &format!("{locked}\n{IDLE}")));
    let databases = run.databases();
    let error = run.dump(&databases).unwrap_err();

    let client = "redis-cli -h db -a secret --no-auth-warning";
    let fill = format!(
        r#"{client} <<'END'
        SET text "a\xff\n" EX 99
        HSET hash b 2 a 1
        SADD set é a
        ZADD scores 1.5 a
        XADD stream 1-1 a 1
        SELECT 3
        RPUSH list b a"#
    );
    let change = format!("{client} PERSIST text");
    let contents = contents_and_changes(server, &fill, &change);
    insta::assert_snapshot!(format!("{error}\n{contents}"));
}

/// The script prints what SQLite itself reads, and dies in the middle of a large transaction.
#[test]
fn sqlite_files_have_the_rows_that_sqlite_reads() {
    let script = include_str!("databases/sqlite.py");
    let config = format!("[machines.db]\nrun = 'sleep 99'\nfiles.fill = '''{script}'''\n{IDLE}");
    let mut booted = boot(&Project::new("db", &config));
    for settings in
        ["delete 512 utf8", "persist 1024 utf16be", "wal 4096 utf8", "wal 65536 utf16le"]
    {
        let mut run = booted.fork();
        let mut expected = exec(&mut run, &format!("/usr/bin/python3 fill {settings}"));
        let databases = run.databases();
        let state = run.dump(&databases).unwrap();

        let rows = state.changes_since(&State::default()).into_iter();
        let mut found = Vec::from_iter(rows.map(|mut change| {
            change.row.sort_keys();
            format!("{} {}", change.table, Value::from(change.row))
        }));
        found.sort();
        expected.sort();
        assert!(
            found == expected,
            "{settings}: {:?}",
            found.iter().zip(&expected).find(|(a, b)| a != b)
        );
        assert_eq!(state.tables["a b"].generated, ["id"]);
        assert_eq!(state.tables["pairs"].key, ["name", "n"]);
        assert_eq!(state.tables["pairs"].references["owner"], "a b");
    }
}

#[test_kind::needs(postgres)]
fn trace_shows_the_values_of_a_statement_that_the_boot_has_prepared() {
    let app = r#"[machines.app]
        after = ["db"]
        files.script = "\\set n :n - 1\nselect 6 / :n;\n\\shell echo prepared >&2\n\\sleep 2 s"
        run = "pgbench -h db -p 6000 -U app -n -M prepared -t 4 -D n=4 -f script postgres; sleep 99"
        ready.log = "prepared""#;
    let output = Project::new("db", &format!("{POSTGRES}{app}\n{IDLE}"))
        .run(&format!("{CALM} --trace full"));
    output.exits(exit::OK).lacks("prepare select").has_in_order(&[
        "select 6 / 1",
        "1 row: 6",
        "select 6 / 0",
        "error 22012: division by zero",
    ]);
}

/// A web server that runs the command `handler` for each request, and a suite that sends one.
fn application(database: &str, handler: &str, before: &str, after: &str) -> Project {
    let config = format!(
        r#"{database}
        [machines.web]
        run = "/usr/bin/python3 {{dir}}/web.py {{dir}}/handler"
        ready.port = 8000
        [workload.suite]
        command = "{before}; curl -sS -d '' web:8000/like; {after}"
        races = true"#
    );
    let project = Project::new("web", &config);
    project.write("web.py", include_str!("databases/web.py"));
    project.write("handler", handler);
    project
}

#[test_kind::needs(postgres)]
fn race_is_found_although_the_suite_drops_its_tables() {
    let sql = "psql -h db -p 6000 -U app postgres -Atc";
    let handler = format!("{sql} \"UPDATE t SET n = $({sql} 'SELECT n + 1 FROM t')\"");
    let create = format!("{sql} 'CREATE TABLE t (n int); INSERT INTO t VALUES (0)'");
    let project = application(POSTGRES, &handler, &create, &format!("{sql} 'DROP TABLE t'"));
    project.run("run --seed 0").has(exit::BAD_HISTORY, &["`t.n` at 1 instead of 2"]);
}

#[test_kind::needs(postgres)]
fn pass_says_that_tls_has_hidden_the_statements() {
    let certificate = "'openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
        -subj /CN=db -out pg/server.crt -keyout pg/server.key; echo ssl=on >> pg/postgresql.conf'";
    let database = POSTGRES.replace("\n]", &format!("{certificate}]"));
    let sql = "psql -h db -p 6000 -U app postgres -c";
    let create = format!("{sql} 'CREATE TABLE t AS SELECT 0 n'");
    let project = application(&database, &format!("{sql} 'UPDATE t SET n = n + 1'"), &create, ":");
    project.run("run --seed 1").has(exit::OK, &["with caveats", "turn off their TLS"]);
}

/// Only the application's `AUTH` command reveals the password.
#[test_kind::needs(redis)]
fn dump_command_replaces_a_database_that_cannot_be_read() {
    let database = "[machines.db]\nrun = 'redis-server --requirepass $(uname)'\nready.port = 6379";
    let client = "redis-cli -h db -a Linux --no-auth-warning";
    let project = application(database, &format!("{client} SET n x$({client} GET n)"), ":", ":");
    project.run("run --seed 0").has(exit::BAD_HISTORY, &["SET n x"]);

    project.edit_config("redis-server", "redis-server --rename-command EVAL OTHER");
    project.run("run --seed 0").has(exit::UNKNOWN, &["cannot read Redis", "`dump`"]);
    project.append_config(&format!("dump = '{client} GET n'"));
    project.run("run --seed 0").exits(exit::BAD_HISTORY);
}
