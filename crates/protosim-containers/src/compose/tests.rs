//! Compares the reading of a project with that of Docker Compose.
//!
//! `tests/config.yaml` has no short forms, variables or other files. Compose 5.5 has written it:
//!
//! ```sh
//! cd tests/project && docker compose config | sed "s|${PWD%/*}|.|" >../config.yaml
//! ```

use std::path::Path;

use super::{Options, Project, find_files};

#[test]
fn project_means_what_compose_says() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let directory = tests.join("project");
    let files: Vec<_> = find_files(&directory).iter().map(|name| directory.join(name)).collect();
    let mut own = Project::load(&Options { files, ..Options::default() }).unwrap();
    let files = vec![tests.join("config.yaml")];
    let options = Options { files, profiles: vec!["*".to_owned()], ..Options::default() };
    let mut reference = Project::load(&options).unwrap();
    assert_eq!((&*own.name, own.services.len(), reference.services.len()), ("shop", 5, 5));
    for project in [&mut own, &mut reference] {
        project.services.sort_by_key(|(name, _)| name.clone());
    }
    for (own, reference) in own.services.iter().zip(&reference.services) {
        assert_eq!(format!("{own:?}"), format!("{reference:?}"));
    }
}

/// Loads a service `app` with these further lines, beside this `.env`.
fn load(lines: &str, env_file: &str) -> crate::Result<super::Service> {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("compose.yaml");
    std::fs::write(&file, format!("services:\n  app:\n    image: x\n    {lines}\n")).unwrap();
    std::fs::write(directory.path().join(".env"), env_file).unwrap();
    let mut project = Project::load(&Options { files: vec![file], ..Options::default() })?;
    Ok(project.services.remove(0).1)
}

/// The expected values are what a container of Compose 5.5 has seen.
#[test]
fn unquoted_values_are_printed_as_in_go() {
    for (written, seen) in [
        ("0.00001", "1e-05"),
        ("25000000.5", "2.50000005e+07"),
        ("123456789012345678901234", "1.2345678901234569e+23"),
        ("12e45678", "12e45678"),
        ("-010", "-8"),
        ("089", "89"),
        ("2020-01-02", "2020-01-02 00:00:00 +0000 UTC"),
    ] {
        let service = load(&format!("environment: {{V: {written}}}"), "").unwrap();
        assert_eq!(service.environment["V"].as_deref(), Some(seen));
    }
}

#[test]
fn rare_forms_are_accepted() {
    let lines = "ipc: private
    pid: host
    stop_grace_period: .5s
    volumes: ['a:/a', 'b:/b', '/dev/null:/c']
    build: {secrets: [key]}
volumes: {a: {name: same}, b: {name: same}}
secrets: {key: {environment: KEY}}";
    let service = load(lines, "KEY=value").unwrap();
    assert_eq!(service.unenforced, ["pid: host"]);
    assert_eq!(service.stop_grace_period, Some(500_000_000));
    assert_eq!(service.mounts["/a"], service.mounts["/b"]);
    assert_eq!(service.build.unwrap().secrets["KEY"], "value");
}

#[test]
fn repetition_cannot_fill_the_memory() {
    let error = |lines: &str, env_file: &str| load(lines, env_file).unwrap_err().message;
    let long = "x".repeat(20_000);
    let aliases = format!("command: [&a {long}{}]", ", *a".repeat(1000));
    assert_eq!(error(&aliases, ""), "the file is too complex");

    let variables = format!("command: [{}]", "$A, ".repeat(1000));
    assert!(error(&variables, &format!("A={long}")).contains("too much text"));
    assert!(error("", &"A=x$A$A\n".repeat(22)).contains("too much text"));
}
