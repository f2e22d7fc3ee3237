use std::fs;

use protosim_containers::compose::Project;
use protosim_engine::engine::Seed;

use super::arguments::{conceal_with, reveal_with};
use super::*;

fn environment<const N: usize>(variables: [(&str, &str); N]) -> Environment {
    variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

fn values(found: &[Credential<'_>]) -> Vec<String> {
    let mut values = Vec::from_iter(found.iter().map(|each| each.value.to_owned()));
    values.dedup();
    values
}

#[test]
fn variable_is_a_credential_by_its_name_its_url_or_its_form() {
    for name in ["PGPASSWORD", "DB_PASS", "SECRET_KEY_BASE", "STRIPE_KEY", "apiToken", "PASSWD_2"] {
        assert_eq!(values(&credentials::in_variable(name, "marker one")), ["marker one"], "{name}");
    }
    for (name, value, found) in [
        ("DATABASE_URL", "postgres://shop:mar/k@er@db/shop", &["mar/k@er"][..]),
        ("BROKERS", "amqp://a:marker1@one,amqp://b:marker2@two", &["marker1", "marker2"]),
        ("DSN", "Server=db;Password=marker;User=sa", &["marker"]),
        ("STRIPE", "sk_test_4mArK3r9notReal7at0All", &["4mArK3r9notReal7at0All"]),
        ("PASSWORD_FILE", "secrets/password.txt", &[]),
        ("TLS_KEY", "/certs/server.key", &[]),
        ("POSTGRES_PASSWORD", "password", &[]),
        ("POSTGRES_HOST_AUTH_METHOD", "scram-sha-256", &[]),
        ("KEYCLOAK_REALM", "customers", &[]),
        ("PROFILE", "http://web:8080/users/ann@example.com", &[]),
    ] {
        assert_eq!(values(&credentials::in_variable(name, value)), found, "{name}");
    }
}

#[test]
fn setting_needs_both_the_name_and_the_value_of_one() {
    for (name, value, is_setting) in [
        ("APP_ENV", "production", true),
        ("LOG_LEVEL", "WARNING", true),
        ("POSTGRES_DB", "shop_test", true),
        ("TIMEOUT_MS", "300000", true),
        ("POSTGRES_PASSWORD", "postgres", true),
        ("POSTGRES_USER", "marker-7Qx81", false),
        ("DB_HOST", "db.corp.example", false),
        ("PASSWORD_DB", "swordfish", false),
        ("LOGIN", "swordfish", false),
        ("PIN", "300000", false),
    ] {
        assert_eq!(credentials::is_setting(name, value), is_setting, "{name}");
    }
}

#[test]
fn credentials_are_found_in_commands_and_files() {
    for text in [
        "redis-server --requirepass marker --port 1",
        "PGPASSWORD='marker' psql",
        "port 1\nrequirepass marker\n",
        r#"{"apiKey": "marker", "key": "ordinary"}"#,
        "db:\n  password: marker\n",
        "CREATE USER app PASSWORD 'marker';",
    ] {
        assert_eq!(values(&credentials::in_text(text)), ["marker"], "{text}");
    }
    for text in [
        "echo the password expires today",
        "psql --no-password --host database",
        "password = os.environ['DB']; token = lexer.next()",
        r#"mysql --password="$DB_PASSWORD" --key customers"#,
    ] {
        assert_eq!(credentials::in_text(text), [], "{text}");
    }
    let words = ["serve", "--token", "mar ker'1", "--password=mar ker'2"].map(str::to_owned);
    assert_eq!(values(&credentials::in_arguments(&words)), ["mar ker'1", "mar ker'2"]);
}

#[test]
fn scanning_accepts_any_text() {
    let pieces =
        ["password", "--token", "=", ":", " ", "\"", "'", "\\", "://", "@", "é", "$", "x1"];
    for seed in 0..500 {
        let stream = &mut Seed::new(seed).stream("test");
        let text = Vec::from_iter((0..16).map(|_| *stream.pick(&pieces))).concat();
        assert!(
            credentials::in_variable("A", &text).iter().all(|found| text.contains(found.value))
        );
    }
}

#[test]
fn every_way_into_a_compose_service_is_hidden_and_its_settings_are_not() {
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
    write(".env", "DOT=value-of-dot\nUNUSED=value-of-unused\nREAD_BY_APP_TOKEN=value-of-app");
    write("service.env", "FILED=value-of-file\nDERIVED=user/${SHELL_TOKEN}\nAPP_ENV=ordinary");
    write("key.txt", "value-of-key\n");
    write(
        "compose.yaml",
        "services:
  web:
    image: shop
    env_file: service.env
    environment: [URL=db://$SHELL_ONE@db, PASSED, MODE=ordinary, DB_PASS=value-of-literal]
    command: [serve, '${UNSET:-${DOT}}', --password, value-of-option]
    secrets: [key, other]
    configs: [settings]
secrets: {key: {file: key.txt}, other: {environment: OTHER}}
configs: {settings: {content: 'a = ${CONFIGURED}'}}",
    );
    let environment = environment([
        ("SHELL_ONE", "value-of-one"),
        ("SHELL_TOKEN", "value-of-tk"),
        ("PASSED", "value-of-passed"),
        ("OTHER", "value-of-other"),
        ("CONFIGURED", "value-of-config"),
        ("UNRELATED", "ordinary"),
    ]);
    let mut finder = Finder::new(&environment);
    let files = vec![directory.path().join("compose.yaml")];
    let project = Project::load(&Options { files, environment, ..Options::default() }).unwrap();
    let (_, service) = &project.services[0];
    finder.add_inputs(service, |_| false);
    finder.scan_service(service);
    finder.scan_env_file(directory.path());

    let secrets = finder.finish(directory.path());
    for (suffix, name) in [
        ("one", "SHELL_ONE"),
        ("tk", "SHELL_TOKEN"),
        ("passed", "PASSED"),
        ("dot", "DOT"),
        ("app", "READ_BY_APP_TOKEN"),
        ("file", "FILED"),
        ("key", "key"),
        ("other", "OTHER"),
        ("config", "CONFIGURED"),
        ("literal", "DB_PASS"),
        ("option", "password"),
    ] {
        assert_eq!(secrets.redacted(&format!("value-of-{suffix}")), format!("${{{name}}}"));
    }
    assert_eq!(secrets.redacted("ordinary value-of-unused"), "ordinary value-of-unused");
}

#[test]
fn saved_argument_gets_its_credentials_back_from_the_environment() {
    let variables = environment([
        ("TOKEN", "mar'ker one"),
        ("URL", "db://me:swordfish@db"),
        ("CI_JOB_NAME", "pytest"),
    ]);
    for (word, saved) in [
        ("--token=mar'ker one", "--token={secret:TOKEN}"),
        ("mysql://you:swordfish@localhost", "mysql://you:{secret:URL}@localhost"),
        ("pytest {secret: 1} ${TOKEN}", "pytest {secret: 1} ${TOKEN}"),
    ] {
        assert_eq!(conceal_with(word, &variables), saved);
        assert_eq!(conceal_with(saved, &variables), saved);
        assert_eq!(reveal_with(saved, &variables).unwrap(), word);
    }
    let local = environment([("URL", "db://me:postgres@db")]);
    assert_eq!(reveal_with("db://me:{secret:URL}@db", &local).unwrap(), "db://me:postgres@db");
    let error = reveal_with("{secret:TOKEN}", &Environment::new()).unwrap_err();
    assert_eq!(error.message, "the command needs a secret from the variable TOKEN");
}
