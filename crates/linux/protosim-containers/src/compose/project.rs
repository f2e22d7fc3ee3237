//! Loads a Compose project: merges its files, selects the services of the active profiles, and
//! sorts them so that each follows its dependencies.
//!
//! The reader of `protosim.toml` calls `Project::load`, and turns each service into a group of
//! machines. *Profiles* are Compose's own: a service that lists some starts only if one is active.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::limits::{self, COUNT_MAX, DEPTH_MAX, MEMORY_BYTES_MAX};
use super::loader::{self, Loader};
use super::model::{Condition, MountSource, Service};
use super::variables::{self, Variables};
use super::yaml::{self, Node};
use super::{build, env_file, keys, service};
use crate::image::Build;
use crate::{Diagnostic, Result};

/// The default file names, in order of preference.
const FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// The default names of an override file, in order of preference.
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// The names of the Compose file in a directory and of its override, as far as they exist.
#[must_use]
pub fn find_files(directory: &Path) -> Vec<String> {
    let exists = |name: &String| directory.join(name).is_file();
    let Some(main) = FILES.map(str::to_owned).into_iter().find(exists) else { return Vec::new() };
    let mut files = vec![main];
    files.extend(OVERRIDES.map(str::to_owned).into_iter().find(exists));
    files
}

/// What a command line of Compose says about a project. All paths are absolute.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The Compose files. Later ones override the first.
    pub files: Vec<PathBuf>,
    /// The files that replace `.env`.
    pub env_files: Vec<PathBuf>,
    /// Where relative paths start, unless that is the directory of the first file.
    pub directory: Option<PathBuf>,
    /// The variables that take precedence over those in files.
    pub environment: Variables,
    /// The profiles to activate.
    pub profiles: Vec<String>,
    /// The services to start with their dependencies. `None` starts all active ones.
    pub services: Option<Vec<String>>,
    /// The service of `docker compose run`. Its dependencies start, even if it does not.
    pub runner: Option<String>,
}

impl Options {
    /// The variables of the environment files, and of `environment`. `.env` is in `directory`.
    ///
    /// # Errors
    ///
    /// If a file is missing or invalid.
    pub fn variables(&self, directory: &Path) -> Result<Variables> {
        env_file::with_files(&self.environment, &self.env_files, directory)
    }

    /// The names of all services, even of inactive ones and of those that cannot be simulated.
    ///
    /// # Errors
    ///
    /// If a file is missing or invalid.
    pub fn service_names(&self) -> Result<Vec<String>> {
        let Merged { document, .. } = self.merge()?;
        Ok(document.table("services")?.keys().cloned().collect())
    }

    /// The services without a profile, apart from those that mount the Docker socket. `None` if
    /// no service does that.
    ///
    /// # Errors
    ///
    /// If a file is missing or invalid.
    pub fn services_without_engine(&self) -> Result<Option<Vec<String>>> {
        let Merged { document, .. } = self.merge()?;
        let is_socket = |volume: &Node| {
            volume
                .get("source")
                .unwrap_or(volume)
                .as_text()
                .is_some_and(|path| path.contains("docker.sock"))
        };
        let active =
            document.table("services")?.iter().filter(|(_, node)| node.list("profiles").is_empty());
        let (with, without): (Vec<_>, Vec<_>) =
            active.partition(|(_, node)| node.list("volumes").iter().any(is_socket));
        Ok((!with.is_empty()).then(|| without.into_iter().map(|(name, _)| name.clone()).collect()))
    }

    fn merge(&self) -> Result<Merged> {
        let first = self.files.first().ok_or("expected a Compose file")?;
        let directory =
            yaml::clean(self.directory.as_deref().unwrap_or_else(|| loader::parent(first)));
        let mut variables = self.variables(&directory)?;
        let name = project_name(&self.files, &directory, &variables)?;
        variables.insert(PROJECT_NAME.to_owned(), name);
        let mut loader = Loader::default();
        let document = loader.load(&self.files, &directory, &variables)?;
        keys::allow_only(&document, keys::TOP).map_err(|error| match document.get("services") {
            Some(_) => error,
            None => {
                error.hint("if this is the old version 1 format, move everything below `services:`")
            }
        })?;
        for section in ["configs", "networks", "secrets", "services", "volumes"] {
            if document.table(section)?.len() > COUNT_MAX {
                let error = limits::exceeded(format!("the number of {section}"), COUNT_MAX);
                return Err(document.require(section)?.location.locate(error));
            }
        }
        Ok(Merged { document, variables, files: loader.files })
    }
}

/// The result of merging the Compose files.
struct Merged {
    document: Node,
    /// The variables for interpolation, including the name of the project.
    variables: Variables,
    /// The files that the document depends on.
    files: BTreeSet<PathBuf>,
}

/// What `docker compose up` would start.
#[derive(Debug)]
pub struct Project {
    /// The start of the names of the project's containers and images.
    pub name: String,
    /// The services with their names. Each follows those that it depends on.
    pub services: Vec<(String, Service)>,
    /// The Compose files and environment files that define the project. Optional ones need not
    /// exist.
    pub files: BTreeSet<PathBuf>,
}

impl Project {
    /// Reads the services that `options` select.
    ///
    /// # Errors
    ///
    /// If a file is invalid, or needs something that is not simulated.
    pub fn load(options: &Options) -> Result<Self> {
        let Merged { document, variables, mut files } = options.merge()?;
        let mut profiles = options.profiles.clone();
        if profiles.is_empty()
            && let Some(list) = variables.get("COMPOSE_PROFILES")
        {
            profiles.extend(list.split(',').map(|profile| profile.trim().to_owned()));
        }

        files.extend(service_env_files(&document)?);
        files.extend(options.env_files.iter().cloned());
        let project = Self { name: variables[PROJECT_NAME].clone(), services: Vec::new(), files };
        let mut reader = Reader {
            document: &document,
            variables,
            profiles,
            project,
            visited: Vec::new(),
            size: 0,
        };
        if let Some(names) = &options.services {
            for name in names {
                reader.add_by_name(name)?;
            }
        } else {
            for (name, node) in document.table("services")? {
                if reader.is_active(node)? {
                    reader.add(name, node)?;
                }
            }
        }
        if let Some(name) = &options.runner
            && !reader.visited.contains(&name.as_str())
        {
            reader.add_by_name(name)?.replicas = 0;
        }

        if reader.project.services.is_empty() {
            let error = Diagnostic::new("no service is active").within(options.files[0].display());
            return Err(error.hint("choose some with `services` or `profiles` in protosim.toml"));
        }
        reader.project.refuse_port_conflicts()?;
        Ok(reader.project)
    }

    /// Docker fails to start the second service that publishes a port.
    fn refuse_port_conflicts(&self) -> Result<()> {
        let mut owners = BTreeMap::new();
        for (name, service) in self.services.iter().filter(|(_, service)| service.replicas > 0) {
            for port in &service.ports {
                let Some(number) = port.published else { continue };
                let owner = *owners.entry((number, port.is_udp)).or_insert(name);
                if owner != name {
                    let error = Diagnostic::new(format!("`{owner}` also publishes port {number}"))
                        .hint("change one of the ports, or choose `services` in protosim.toml");
                    return Err(service.place.clone().unwrap_or_default().locate(error));
                }
            }
        }
        Ok(())
    }
}

/// The files that any service names in its `env_file`.
fn service_env_files(document: &Node) -> Result<BTreeSet<PathBuf>> {
    let items = document.table("services")?.values().flat_map(|service| service.list("env_file"));
    let paths = items.map(|item| item.get("path").unwrap_or(item));
    // A mistake here is reported later, and only for an active service.
    Ok(paths.filter_map(|path| Some(path.absolute(path.as_text()?))).collect())
}

/// The name from `COMPOSE_PROJECT_NAME`, from the last `name` key, or from the directory.
fn project_name(files: &[PathBuf], directory: &Path, variables: &Variables) -> Result<String> {
    let mut name = directory.file_name().unwrap_or_default().display().to_string();
    for file in files {
        for document in yaml::read(file, directory)? {
            let Some(mut node) = document.get("name").cloned() else { continue };
            variables::interpolate(&mut node, variables)?;
            if !node.text()?.is_empty() {
                name = node.string()?;
            }
        }
    }
    if let Some(variable) = variables.get(PROJECT_NAME)
        && !variable.is_empty()
    {
        name.clone_from(variable);
    }

    let mut name = name.to_lowercase();
    name.retain(|character| character.is_ascii_alphanumeric() || "-_".contains(character));
    Ok(name.trim_start_matches(['-', '_']).to_owned())
}

/// Adds services to a project in a depth-first traversal of their dependencies.
struct Reader<'a> {
    document: &'a Node,
    variables: Variables,
    profiles: Vec<String>,
    project: Project,
    /// A service that is reached again before it has been added to `project` is part of a cycle.
    visited: Vec<&'a str>,
    /// The memory that the services in `project` take, in bytes.
    size: usize,
}

impl<'a> Reader<'a> {
    fn is_active(&self, service: &Node) -> Result<bool> {
        let own = service.strings("profiles")?;
        Ok(own.is_empty()
            || self.profiles.iter().any(|profile| profile == "*" || own.contains(profile)))
    }

    fn exists_and_is_active(&self, name: &str) -> Result<bool> {
        self.document.table("services")?.get(name).map_or(Ok(false), |node| self.is_active(node))
    }

    /// The definition of an active service. An error points at `reference`, which names it.
    fn find(&self, name: &str, reference: &Node) -> Result<&'a Node> {
        match self.document.table("services")?.get(name) {
            Some(node) if self.is_active(node)? => Ok(node),
            Some(_) => Err(reference
                .error(format!("`{name}` is not active"))
                .hint("add one of its profiles to `profiles` in protosim.toml")),
            None => Err(reference.error(format!("there is no service `{name}`"))),
        }
    }

    /// The name of the image of a service with `build`, but without `image`.
    fn built_name(&self, service: &str) -> String {
        format!("{}-{}", self.project.name, service.to_lowercase())
    }

    /// How any service builds this image. Even if that service does not start, the image is the
    /// project's own, and a registry could only have a stranger's under this name.
    fn build_of(&self, image: &str) -> Result<Option<Build>> {
        for (name, node) in self.document.table("services")? {
            let Some(section) = node.get("build") else { continue };
            let built = node.read("image", Node::string)?.unwrap_or_else(|| self.built_name(name));
            if built.trim_end_matches(":latest") == image.trim_end_matches(":latest") {
                return build::read(section, self.document, &self.variables).map(Some);
            }
        }
        Ok(None)
    }

    /// Adds a service that the user has named. That activates its profiles, for its dependencies.
    fn add_by_name(&mut self, name: &str) -> Result<&mut Service> {
        let services = self.document.table("services")?;
        let Some((name, node)) = services.get_key_value(name) else {
            let names = Vec::from_iter(services.keys().map(String::as_str)).join(", ");
            let error = self.document.error(format!("there is no service `{name}`"));
            return Err(error.hint(format!("use one of: {names}")));
        };
        self.profiles.extend(node.strings("profiles")?);
        self.add(name, node)
    }

    /// Adds the service that `reference` names, after those that it depends on.
    fn add(&mut self, name: &'a str, reference: &Node) -> Result<&mut Service> {
        if let Some(known) = self.project.services.iter().position(|(other, _)| other == name) {
            let (_, service) = &mut self.project.services[known];
            return Ok(service);
        }
        if self.visited.contains(&name) {
            return Err(reference
                .error(format!("`{name}` depends on itself"))
                .hint("remove the cycle"));
        }
        // The visited services that have not been added form the chain that leads to this one.
        if self.visited.len() - self.project.services.len() > DEPTH_MAX {
            let error = limits::exceeded("this chain of dependencies", DEPTH_MAX);
            return Err(reference.location.locate(error));
        }
        self.visited.push(name);

        let node = self.find(name, reference)?;
        let mut service =
            service::read(node, self.document, &self.variables, self.built_name(name))?;
        if service.build.is_none() {
            service.build = self.build_of(&service.image)?;
        }
        super::network::resolve(&mut service, self.document, &self.project.name)?;
        self.account_for(service.size(), node)?;
        service.dependencies = self.dependencies(node)?;

        // `links` and `volumes_from` imply a dependency.
        for link in node.list("links") {
            let text = link.text()?;
            let (other, alias) = text.split_once(':').unwrap_or((text, text));
            self.add(other, link)?;
            service.resolver.links.insert(alias.to_lowercase(), other.to_lowercase());
            service.dependencies.entry(other.to_owned()).or_insert(Condition::Started);
        }
        for item in node.list("volumes_from") {
            let text = item.text()?;
            // Despite its documentation, Compose drops the `:ro` after a service.
            let (other, _mode) = text.split_once(':').unwrap_or((text, ""));
            let mut size = 0;
            for (target, mount) in &mut self.add(other, item)?.mounts {
                size += target.len() + mount.size();
                if let MountSource::Volume { name, .. } = &mut mount.source {
                    // An anonymous volume needs a name to be shared.
                    name.get_or_insert_with(|| format!("{other}{target}").replace('/', ":"));
                }
                service.mounts.entry(target.clone()).or_insert_with(|| mount.clone());
            }
            self.account_for(size, item)?;
            service.dependencies.entry(other.to_owned()).or_insert(Condition::Started);
        }

        let (_, service) = self.project.services.push_mut((name.to_owned(), service));
        Ok(service)
    }

    fn account_for(&mut self, size: usize, node: &Node) -> Result<()> {
        self.size += size;
        if self.size > MEMORY_BYTES_MAX {
            let subject = "the size of the variables, mounts and ports of all services";
            return Err(node.location.locate(limits::exceeded_bytes(subject, MEMORY_BYTES_MAX)));
        }
        Ok(())
    }

    /// Adds the services in `depends_on`, and returns the condition to wait for in each.
    fn dependencies(&mut self, service: &'a Node) -> Result<BTreeMap<String, Condition>> {
        let mut dependencies = BTreeMap::new();
        for (name, node) in service.table("depends_on")? {
            keys::allow_only(node, "condition required restart")?;
            let condition = match node.read("condition", Node::text)? {
                None | Some("service_started") => Condition::Started,
                Some("service_healthy") => Condition::Healthy,
                Some("service_completed_successfully") => Condition::Completed,
                Some(other) => return Err(node.error(format!("unknown condition `{other}`"))),
            };
            let is_required = node.read("required", Node::flag)?.unwrap_or(true);
            if is_required || self.exists_and_is_active(name)? {
                self.add(name, node)?;
                dependencies.insert(name.clone(), condition);
            }
        }
        Ok(dependencies)
    }
}
