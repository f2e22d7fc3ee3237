//! Guesses what the user's command line leaves open: the Compose files, the suite, and the
//! services that are not under test. All paths start at the current directory.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;
use protosim_config::FOREIGN_DIRECTORIES;
use protosim_config::Result;
use protosim_config::compose::{check_size, is_awaited};
use protosim_containers::compose::{Condition, Project, Service, find_files};
use protosim_diagnostic::Diagnostic;
use protosim_harness::cli::print_diagnostic;
use protosim_harness::search::artefacts;

use super::draft::Draft;
use super::script::{mentions_compose, package_script};

/// The words that mark a service or a Compose file as that of the tests.
const TEST_WORDS: [&str; 8] =
    ["test", "tests", "sut", "e2e", "integration", "acceptance", "functional", "runner"];

/// A service whose command has one of these words runs the tests.
const TEST_COMMANDS: [&str; 7] = ["test", "pytest", "rspec", "jest", "mocha", "vitest", "phpunit"];

/// The scripts in `package.json`. Those that are likeliest to use services come first.
const TEST_SCRIPTS: [&str; 5] = ["test:e2e", "test:integration", "e2e", "integration", "test"];

/// The usual commands of suites, by a file that projects with such a suite have.
const SUITES: [(&str, &str); 13] = [
    (".venv/bin/pytest", ".venv/bin/pytest"),
    ("pytest.ini", PYTEST),
    ("conftest.py", PYTEST),
    ("tests/conftest.py", PYTEST),
    (".rspec", "bundle exec rspec"),
    ("spec/spec_helper.rb", "bundle exec rspec"),
    ("test/test_helper.rb", "bundle exec rake test"),
    ("mix.exs", "mix test"),
    ("go.mod", "go test -v ./..."),
    ("pom.xml", "mvn --offline test"),
    ("gradlew", "./gradlew --offline test"),
    ("pyproject.toml", PYTEST),
    ("Cargo.toml", "cargo test --offline"),
];
const PYTEST: &str = "python3 -m pytest";

/// The images of well-known dependencies. Any other may be the project's own, even without `build`:
/// CI may have pushed it, or a stock runtime such as `node` may run the sources from a bind mount.
const DEPENDENCIES: &str = "activemq adminer azurite cassandra clickhouse-server cockroach consul \
    couchdb cp-kafka cp-schema-registry cp-server cp-zookeeper dynamodb-local eclipse-mosquitto \
    elasticmq elasticsearch etcd fake-gcs-server grafana influxdb kafka keycloak localstack \
    mailcatcher maildev mailhog mailpit mariadb memcached minio mongo mongodb mysql mysql-server \
    nats neo4j opensearch pgbouncer pgvector postgis postgres postgresql prometheus pulsar \
    redis redis-cluster redis-sentinel redis-stack redis-stack-server redpanda scylla timescaledb \
    rabbitmq valkey vault zookeeper";

const ASK_FOR_COMMAND: &str =
    "say how you run your tests: protosim init -- docker compose -f FILE run SERVICE COMMAND";

/// The entries of a directory that are not hidden.
pub(super) fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut entries = artefacts::entries(directory);
    entries.retain(|path| !file_name(path).starts_with('.'));
    entries
}

/// The project's files, down to `depth` levels of directories, in the order of their names. Hidden
/// files and those in `.gitignore` are left out.
pub(super) fn files_below(directory: &Path, depth: usize) -> Vec<PathBuf> {
    let walk = WalkBuilder::new(directory)
        // Only the project's rules count: a dotfiles repository above it may ignore everything.
        .parents(false)
        .git_global(false)
        .require_git(false)
        .max_depth(Some(depth + 1))
        .filter_entry(|entry| !FOREIGN_DIRECTORIES.contains(&file_name(entry.path())))
        .sort_by_file_name(OsStr::cmp)
        .build();
    // An unreadable directory only makes the guess worse.
    let files = walk.flatten().filter(|entry| entry.path().is_file());
    files
        .map(|file| file.path().strip_prefix(".").unwrap_or_else(|_| file.path()).to_owned())
        .collect()
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// The files that Compose uses in `directory` without `-f`.
pub(super) fn default_files(draft: &Draft, directory: &Path) -> Result<Vec<String>> {
    let variables = draft.options().variables(directory)?;
    let separator = variables.get("COMPOSE_PATH_SEPARATOR").map_or(":", String::as_str);
    let names = match variables.get("COMPOSE_FILE") {
        Some(list) if !list.is_empty() => list.split(separator).map(str::to_owned).collect(),
        Some(_) | None => find_files(directory),
    };
    Ok(names.iter().map(|name| directory.join(name).display().to_string()).collect())
}

pub(super) fn files(draft: &mut Draft) -> Result<()> {
    if !draft.files.is_empty() {
        return Ok(());
    }
    draft.files = default_files(draft, "".as_ref())?;
    let mut others = Vec::new();
    for path in files_below(".".as_ref(), 2) {
        let is_yaml = path.extension().is_some_and(|end| end == "yml" || end == "yaml");
        if is_yaml && file_name(&path).contains("compose") {
            others.push(path.display().to_string());
        }
    }

    if draft.files.is_empty() {
        if others.is_empty() {
            let hint =
                "`protosim test -- COMMAND` needs none, and `protosim init store` writes a sample";
            return Err(Diagnostic::new("this project has no Compose file").hint(hint));
        }
        if others.len() > 1 {
            let message = format!("there are several Compose files: {}", others.join(", "));
            return Err(Diagnostic::new(message).hint(ASK_FOR_COMMAND));
        }
        draft.files = others;
    } else if draft.suite.is_empty() && test_service(draft)?.is_none() {
        // A second file beside the first may add the service with the tests.
        let has_tests = |file: &String| {
            let files = [&draft.files[..], std::slice::from_ref(file)].concat();
            !file.contains('/')
                && matches!(test_service(&Draft { files, ..draft.clone() }), Ok(Some(_)))
        };
        let second = others.into_iter().find(has_tests);
        draft.files.extend(second);
    }
    Ok(())
}

/// A service such as `tests` or `e2e-runner`, but not `test-db`.
fn test_service(draft: &Draft) -> Result<Option<String>> {
    let names = match &draft.services {
        Some(names) => names.clone(),
        None => draft.options().service_names()?,
    };
    let is_for_tests = |name: &String| {
        name != "runner" && name.split(['-', '_', '.']).all(|word| TEST_WORDS.contains(&word))
    };
    Ok(names.into_iter().find(is_for_tests))
}

/// The service of a container that has a `container_name`, or a name such as `shop-api-1`.
pub(super) fn service_of(draft: &Draft, container: &str) -> Option<String> {
    if draft.files.is_empty() {
        return None;
    }
    let unnumbered = container.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let mut candidates = Vec::new();
    for (name, service) in Project::load(&draft.options()).ok()?.services {
        if service.container_name.as_deref() == Some(container) {
            return Some(name);
        }
        if unnumbered.ends_with(&format!("-{name}-")) || unnumbered.ends_with(&format!("_{name}_"))
        {
            candidates.push(name);
        }
    }
    // `shop-test-db-1` belongs to `test-db`, and not to `db`.
    candidates.into_iter().max_by_key(String::len)
}

/// Leaves out the services that control Docker, which are mostly proxies and dashboards.
pub(super) fn services(draft: &mut Draft) -> Result<()> {
    if draft.services.is_none()
        && draft.profiles.is_empty()
        && let Some(others) = draft.options().services_without_engine()?
        && !others.is_empty()
    {
        print_diagnostic("note: skipping the services that mount the Docker socket");
        draft.services = Some(others);
    }
    Ok(())
}

pub(super) fn suite(draft: &mut Draft) -> Result<()> {
    if !draft.suite.is_empty() {
        return Ok(());
    }
    // An error in a service is reported later, when the file has been written.
    let services =
        Project::load(&draft.options()).map(|project| project.services).unwrap_or_default();
    let by_command = services.iter().find(|(_, service)| runs_tests(service));
    draft.suite.service = test_service(draft)?.or_else(|| by_command.map(|(name, _)| name.clone()));
    if draft.suite.service.is_some() {
        if !draft.starts_services {
            draft.services = Some(Vec::new());
        }
        return Ok(());
    }

    draft.suite.command = usual_command(".".as_ref());
    // Otherwise the tests may be among the sources of a service.
    for (name, service) in services {
        if draft.suite.is_empty()
            && let Some(build) = service.build
            && let Some(command) =
                usual_command(&build.context).or_else(|| nested_pytest(&build.context))
        {
            draft.suite.service = Some(name);
            draft.suite.entrypoint = Some(String::new());
            draft.suite.command = Some(command);
        }
    }
    Ok(())
}

/// Whether the service's command is like `pytest` or `npm run test:e2e`. In `rails server -e test`,
/// that word is only the value of an option.
fn runs_tests(service: &Service) -> bool {
    let words = service.entrypoint.iter().chain(&service.command).flatten();
    let words = words.take_while(|word| !word.starts_with('-') || *word == "-m");
    words.filter_map(|word| word.split(':').next()).any(|word| TEST_COMMANDS.contains(&word))
}

/// The command that runs the tests of the sources in `directory`.
fn usual_command(directory: &Path) -> Option<String> {
    if let Some((_, command)) = SUITES.iter().find(|(file, _)| directory.join(file).exists()) {
        return Some((*command).to_owned());
    }
    // `npm init` writes a script that only fails.
    let is_usable = |text: String| !text.contains("no test specified") && !mentions_compose(&text);
    let exists = |name: &&str| package_script(directory, name).is_some_and(is_usable);
    if let Some(name) = TEST_SCRIPTS.into_iter().find(exists) {
        return Some(format!("npm run {name}"));
    }
    let mut tests = files_below(&directory.join("tests"), 2).into_iter();
    tests.any(|file| file.extension() == Some("py".as_ref())).then(|| PYTEST.to_owned())
}

/// Finds Python tests inside a package, such as `project/tests/test_users.py`.
fn nested_pytest(directory: &Path) -> Option<String> {
    let is_test = |file: &PathBuf| {
        file_name(file).starts_with("test_") && file.extension() == Some("py".as_ref())
    };
    files_below(directory, 3).iter().any(is_test).then(|| PYTEST.to_owned())
}

/// Sets `draft.trusted` to the servers that run a known dependency's image. Also checks that the
/// services can be simulated.
pub(super) fn trusted(draft: &mut Draft) -> Result<()> {
    let project = Project::load(&draft.options())?;
    let directory = fs::canonicalize(".")?;
    draft.trusted.clear();
    for (name, service) in &project.services {
        let last = service.image.rsplit('/').next().unwrap_or_default();
        let image = last.split([':', '@']).next().unwrap_or_default();
        let is_own = service.build.is_some() || image == file_name(&directory);
        let is_server = service.replicas > 0
            && !is_awaited(&project, name, Condition::Completed)
            && draft.suite.service.as_ref() != Some(name);
        if is_server && !is_own && DEPENDENCIES.split(' ').any(|known| known == image) {
            draft.trusted.push(name.clone());
        }
    }
    check_size(&project)
}
