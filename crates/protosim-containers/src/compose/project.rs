//! Loads a Compose project: merges its files, selects the services of the active profiles, and
//! sorts them so that each follows its dependencies.
//!
//! The reader of `protosim.toml` calls `Project::load`, and turns each service into a group of
//! machines. *Profiles* are Compose's own: a service that lists some starts only if one is active.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::model::{Condition, MountSource, Service};
use super::variables::{self, Variables};
use super::yaml::{self, Node};
use super::{keys, merge, service};
use crate::{Diagnostic, Result};

/// The default file names, in order of preference.
const FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// The names of the Compose file in a directory and of its override, as far as they exist.
#[must_use]
pub fn find_files(directory: &Path) -> Vec<String> {
    let exists = |name: &String| directory.join(name).is_file();
    let Some(main) = FILES.map(str::to_owned).into_iter().find(exists) else { return Vec::new() };
    let overrides = FILES.map(|name| name.replace(".y", ".override.y"));
    let mut files = vec![main];
    files.extend(overrides.into_iter().find(exists));
    files
}

/// What `docker compose up` would start.
#[derive(Debug)]
pub struct Project {
    /// The start of the names of its containers and images.
    pub name: String,
    /// The services with their names. Each follows those that it depends on.
    pub services: Vec<(String, Service)>,
    /// The Compose files and environment files that define it. Optional ones need not exist.
    pub files: BTreeSet<PathBuf>,
}

impl Project {
    /// Reads files with absolute paths, of which the later ones override the first. `wanted` names
    /// a service to read even if none of its profiles is active.
    ///
    /// # Errors
    ///
    /// If a file is invalid, or needs something that is not simulated.
    pub fn load(
        files: &[PathBuf],
        environment: &Variables,
        profiles: &[String],
        wanted: Option<&str>,
    ) -> Result<Self> {
        let first =
            yaml::clean(files.first().ok_or_else(|| Diagnostic::new("expected a Compose file"))?);
        let directory = merge::parent(&first);
        let mut variables = merge::with_files(environment, &[], directory)?;
        let name = project_name(files, directory, &variables)?;
        variables.insert(PROJECT_NAME.to_owned(), name.clone());
        let document = merge::load(files, directory, &variables, 0)?;
        keys::allow_only(&document, keys::TOP)?;

        let mut profiles = profiles.to_vec();
        if profiles.is_empty()
            && let Some(list) = variables.get("COMPOSE_PROFILES")
        {
            profiles.extend(list.split(',').map(|profile| profile.trim().to_owned()));
        }

        let project = Self { name, services: Vec::new(), files: all_files(files, &document)? };
        let mut reader =
            Reader { document: &document, variables, profiles, project, visited: Vec::new() };
        for (name, node) in document.table("services")? {
            if reader.is_active(node)? {
                reader.add(name, node)?;
            }
        }
        if let Some(name) = wanted
            && let Some(node) = document.table("services")?.get(name)
            && !reader.is_active(node)?
        {
            // Its dependencies may be in the same profiles. They start, but it does not.
            reader.profiles.extend(node.strings("profiles")?);
            reader.add(name, node)?.replicas = 0;
        }

        if reader.project.services.is_empty() {
            let hint =
                "if its services have profiles, choose some with `profiles` in protosim.toml";
            return Err(Diagnostic::new("no service is active").within(first.display()).hint(hint));
        }
        Ok(reader.project)
    }
}

/// The `given` files, and those to which their merged `document` refers.
fn all_files(given: &[PathBuf], document: &Node) -> Result<BTreeSet<PathBuf>> {
    let mut files = BTreeSet::new();
    document.collect_files(&mut files);
    files.extend(given.iter().cloned());
    for node in document.table("services")?.values().chain(document.list("include")) {
        for item in node.list("env_file") {
            // A mistake here is reported later, and only for an active service.
            files.extend(item.get("path").unwrap_or(item).path().ok());
        }
    }
    Ok(files)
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
}

impl<'a> Reader<'a> {
    fn is_active(&self, service: &Node) -> Result<bool> {
        let own = service.strings("profiles")?;
        Ok(own.is_empty()
            || self.profiles.iter().any(|profile| profile == "*" || own.contains(profile)))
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
        self.visited.push(name);

        let node = self.find(name, reference)?;
        let built_name = format!("{}-{}", self.project.name, name.to_lowercase());
        let mut service = service::read(node, self.document, &self.variables, built_name)?;
        service.dependencies = self.dependencies(node)?;

        // `links` and `volumes_from` imply a dependency.
        for link in node.list("links") {
            let text = link.text()?;
            let (other, alias) = text.split_once(':').unwrap_or((text, text));
            self.add(other, link)?.aliases.insert(alias.to_owned());
            service.dependencies.entry(other.to_owned()).or_insert(Condition::Started);
        }
        for item in node.list("volumes_from") {
            let text = item.text()?;
            let (other, mode) = text.split_once(':').unwrap_or((text, ""));
            for (target, mount) in &mut self.add(other, item)?.mounts {
                if let MountSource::Volume { name, .. } = &mut mount.source {
                    // An anonymous volume needs a name to be shared.
                    name.get_or_insert_with(|| format!("{other}{target}").replace('/', ":"));
                }
                let mut mount = mount.clone();
                mount.is_read_only |= mode == "ro";
                service.mounts.entry(target.clone()).or_insert(mount);
            }
            service.dependencies.entry(other.to_owned()).or_insert(Condition::Started);
        }

        let (_, service) = self.project.services.push_mut((name.to_owned(), service));
        Ok(service)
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
            if is_required || self.find(name, node).is_ok() {
                self.add(name, node)?;
                dependencies.insert(name.clone(), condition);
            }
        }
        Ok(dependencies)
    }
}
