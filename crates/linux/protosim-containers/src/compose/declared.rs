//! Skims the Compose file and the GitHub workflows of a project for the containers that they declare.
//!
//! The result only serves a hint, so whatever cannot be read is left out.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::project::find_files;
use super::yaml::{self, Node};

const WORKFLOWS: &str = ".github/workflows";

/// An entry below a key `services`.
#[derive(Debug, PartialEq, Eq)]
pub struct DeclaredService {
    /// The path of the service's file, relative to the project.
    pub file: PathBuf,
    /// The service's image, as it is written.
    pub image: String,
    /// The service's variables, without those whose values refer to other variables.
    pub environment: BTreeMap<String, String>,
    /// The port on the host for each published port of the container.
    pub ports: BTreeMap<u16, u16>,
}

/// The services in the workflows of the `project`, and then those of its Compose file.
#[must_use]
pub fn declared_services(project: &Path) -> Vec<DeclaredService> {
    let workflows = fs::read_dir(project.join(WORKFLOWS)).into_iter().flatten().flatten();
    let mut files =
        Vec::from_iter(workflows.map(|entry| Path::new(WORKFLOWS).join(entry.file_name())));
    files.sort();
    files.extend(find_files(project).into_iter().map(PathBuf::from));

    let mut services = Vec::new();
    for file in files {
        for document in yaml::read(&project.join(&file), project).unwrap_or_default() {
            let jobs = entries(&document, "jobs").map(|(_, job)| job);
            for parent in jobs.chain([&document]) {
                let entries = entries(parent, "services");
                services.extend(entries.filter_map(|(_, entry)| service(&file, entry)));
            }
        }
    }
    services
}

/// The entries of the mapping under a key, if there is one.
fn entries<'a>(node: &'a Node, key: &str) -> impl Iterator<Item = (&'a String, &'a Node)> {
    node.get(key).and_then(Node::as_map).into_iter().flatten()
}

fn service(file: &Path, entry: &Node) -> Option<DeclaredService> {
    let mut environment = BTreeMap::new();
    for key in ["env", "environment"] {
        for (name, value) in entries(entry, key) {
            environment.extend(value.as_text().map(|value| (name.clone(), value.to_owned())));
        }
        for item in entry.list(key) {
            let pair = item.as_text().and_then(|text| text.split_once('='));
            environment.extend(pair.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
    }
    environment.retain(|_, value| !value.contains('$'));

    let ports = entry.list("ports").iter().filter_map(|item| {
        let mut numbers = item.as_text()?.trim_end_matches("/tcp").rsplit(':');
        Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
    });
    let image = entry.get("image")?.as_text()?.to_owned();
    Some(DeclaredService { file: file.to_owned(), image, environment, ports: ports.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workflows_and_compose_files_declare_services_and_broken_files_are_skipped() {
        let project = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| fs::write(project.path().join(path), text).unwrap();
        fs::create_dir_all(project.path().join(WORKFLOWS)).unwrap();
        write(".github/workflows/broken.yml", "jobs: [");
        write(
            ".github/workflows/ci.yml",
            "jobs: {test: {services: {db: {image: 'postgres:16', ports: ['5544:5432'],
                env: {POSTGRES_DB: shop, POSTGRES_USER: '${{ matrix.user }}'}}}}}",
        );
        write(
            "compose.yaml",
            "services: {app: {build: .}, mq: {image: rabbitmq, environment: [A=b]}}",
        );

        let [database, broker] = &declared_services(project.path())[..] else { panic!() };
        assert_eq!(database.ports, [(5432, 5544)].into());
        assert_eq!(database.environment, [("POSTGRES_DB".into(), "shop".into())].into());
        assert_eq!((broker.image.as_str(), broker.environment["A"].as_str()), ("rabbitmq", "b"));
    }
}
