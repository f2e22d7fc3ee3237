//! Compares the reading of a project with that of Docker Compose.
//!
//! `tests/config.yaml` has no short forms, variables or other files. Compose 5.5 has written it:
//!
//! ```sh
//! cd tests/project && docker compose config | sed "s|${PWD%/*}|.|" >../config.yaml
//! ```
//!
//! The tables in `syntax` and `merging` also have the results of Compose 5.5, unless a comment says
//! otherwise.

mod files;
mod limits;
mod merging;
mod properties;
mod syntax;

use std::fs;
use std::path::Path;

use super::{Inputs, Options, Project, Service, find_files};
use crate::Result;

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
        // The output of Compose does not say where each value came from.
        for (_, service) in &mut project.services {
            service.inputs = Inputs::default();
        }
    }
    for (own, reference) in own.services.iter().zip(&reference.services) {
        assert_eq!(format!("{own:?}"), format!("{reference:?}"));
    }
}

/// Writes files into a new directory, and returns the service `app` of that project. The paths in
/// the service's `build` are relative to the directory.
fn load_files<T: AsRef<[u8]>>(files: &[(&str, T)]) -> Result<Service> {
    let parent = tempfile::tempdir().unwrap();
    let directory = &parent.path().join("shop");
    fs::create_dir_all(directory.join("sub")).unwrap();
    for (name, bytes) in files {
        fs::write(directory.join(name), bytes).unwrap();
    }
    let files = find_files(directory).iter().map(|name| directory.join(name)).collect();
    let project = Project::load(&Options { files, ..Options::default() })?;
    let (_, mut service) = project.services.into_iter().find(|(name, _)| name == "app").unwrap();
    if let Some(build) = &mut service.build {
        build.context = build.context.strip_prefix(directory).unwrap().to_owned();
    }
    Ok(service)
}

/// A Compose file in which the service `app` has these further lines.
fn app(lines: &str) -> String {
    format!("services:\n  app:\n    image: x\n    {lines}\n")
}

/// Loads a service `app` with these further lines, beside this `.env`.
fn load(lines: &str, env_file: &str) -> Result<Service> {
    load_files(&[("compose.yaml", &*app(lines)), (".env", env_file)])
}

/// The variables of a service, as in `A=1 B`.
fn variables(service: &Service) -> String {
    let pairs = service.environment.iter().map(|(name, value)| match value {
        Some(value) => format!("{name}={value}"),
        None => name.clone(),
    });
    Vec::from_iter(pairs).join(" ")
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
