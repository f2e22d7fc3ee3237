//! A whole project: its files, its active services, and what these need of each other.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::model::{Condition, MountSource, Service};
use super::variables::{self, Variables};
use super::yaml::{self, Node};
use super::{keys, merge, service};
use crate::{Diagnostic, Result};

/// In the order of preference.
const FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// The names of the Compose file in a directory and of its override, as far as they exist.
#[must_use]
pub fn find_files(directory: &Path) -> Vec<String> {
    let exists = |name: &String| directory.join(name).is_file();
    let main = FILES.map(str::to_owned).into_iter().find(exists);
    let other = FILES.map(|name| name.replace(".y", ".override.y")).into_iter().find(exists);
    [main, other].into_iter().map_while(|name| name).collect()
}

/// What `docker compose up` would start.
#[derive(Debug)]
pub struct Project {
    /// The start of the names of its containers and images.
    pub name: String,
    /// The services with their names. Each follows those that it depends on.
    pub services: Vec<(String, Service)>,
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
        let name = name(files, directory, &variables)?;
        variables.insert(PROJECT_NAME.to_owned(), name.clone());
        let top = merge::load(files, directory, &variables, 0)?;
        keys::check(&top, keys::TOP)?;
        let mut profiles = profiles.to_vec();
        if let (true, Some(list)) = (profiles.is_empty(), variables.get("COMPOSE_PROFILES")) {
            profiles.extend(list.split(',').map(|profile| profile.trim().to_owned()));
        }
        let project = Self { name, services: Vec::new() };
        let mut reader = Reader { top: &top, variables, profiles, project, open: Vec::new() };
        for (name, node) in top.table("services")? {
            if reader.is_active(node)? {
                reader.add(name, node)?;
            }
        }
        if let Some(name) = wanted
            && let Some(node) = top.table("services")?.get(name)
            && !reader.is_active(node)?
        {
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

fn name(files: &[PathBuf], directory: &Path, variables: &Variables) -> Result<String> {
    let mut name = directory.file_name().unwrap_or_default().display().to_string();
    for file in files {
        for mut node in
            yaml::read(file, directory)?.iter().filter_map(|top| top.get("name").cloned())
        {
            variables::interpolate(&mut node, variables)?;
            name = Some(node.string()?).filter(|name| !name.is_empty()).unwrap_or(name);
        }
    }
    let mut name =
        variables.get(PROJECT_NAME).filter(|it| !it.is_empty()).unwrap_or(&name).to_lowercase();
    name.retain(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
    Ok(name.trim_start_matches(['-', '_']).to_owned())
}

struct Reader<'a> {
    top: &'a Node,
    variables: Variables,
    profiles: Vec<String>,
    project: Project,
    /// The services that have been begun. One that is needed before its end is in a cycle.
    open: Vec<&'a str>,
}

impl<'a> Reader<'a> {
    fn is_active(&self, service: &Node) -> Result<bool> {
        let own = service.strings("profiles")?;
        Ok(own.is_empty()
            || self.profiles.iter().any(|profile| profile == "*" || own.contains(profile)))
    }

    fn find(&self, name: &str, user: &Node) -> Result<&'a Node> {
        match self.top.table("services")?.get(name) {
            Some(node) if self.is_active(node)? => Ok(node),
            Some(_) => Err(user
                .error(format!("`{name}` is not active"))
                .hint("add one of its profiles to `profiles` in protosim.toml")),
            None => Err(user.error(format!("there is no service `{name}`"))),
        }
    }

    /// Adds the service that `user` names, after those that it depends on.
    fn add(&mut self, name: &'a str, user: &Node) -> Result<&mut Service> {
        if let Some(known) = self.project.services.iter().position(|(other, _)| other == name) {
            return Ok(&mut self.project.services[known].1);
        } else if self.open.contains(&name) {
            return Err(user.error(format!("`{name}` depends on itself")).hint("remove the cycle"));
        }
        self.open.push(name);
        let node = self.find(name, user)?;
        let built_name = format!("{}-{}", self.project.name, name.to_lowercase());
        let mut service = service::read(node, self.top, &self.variables, built_name)?;
        service.dependencies = self.dependencies(node)?;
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
                    name.get_or_insert_with(|| format!("{other}{target}").replace('/', ":"));
                }
                let mut mount = mount.clone();
                mount.is_read_only |= mode == "ro";
                service.mounts.entry(target.clone()).or_insert(mount);
            }
            service.dependencies.entry(other.to_owned()).or_insert(Condition::Started);
        }
        self.project.services.push((name.to_owned(), service));
        self.add(name, user)
    }

    fn dependencies(&mut self, service: &'a Node) -> Result<BTreeMap<String, Condition>> {
        let mut dependencies = BTreeMap::new();
        for (name, node) in service.table("depends_on")? {
            keys::check(node, "condition required restart")?;
            let condition = match node.read("condition", Node::text)? {
                None | Some("service_started") => Condition::Started,
                Some("service_healthy") => Condition::Healthy,
                Some("service_completed_successfully") => Condition::Completed,
                Some(other) => return Err(node.error(format!("unknown condition `{other}`"))),
            };
            if node.read("required", Node::flag)? != Some(false) || self.find(name, node).is_ok() {
                self.add(name, node)?;
                dependencies.insert(name.clone(), condition);
            }
        }
        Ok(dependencies)
    }
}
