//! Turns the services of a Compose file into machine groups, and fetches or builds all images.
//!
//! This happens once, between parsing `protosim.toml` and building its machines. A `[machines.NAME]`
//! table with the name of a service adds to that service.
//!
//! The `Manifest` is the parsed `protosim.toml`, and a *machine group* is one of those tables. Each
//! gets a `Definition`: its service merged with its image. A workload, such as a test suite, can
//! claim a service for its clients instead.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use protosim_cluster::config::{Endpoint, Flags, MACHINES_MAX, Secrets};
use protosim_containers::compose::{Condition, Options, Project, Service, Variables};
use protosim_containers::image::{Image, Request, Store};
use protosim_diagnostic::Diagnostic;

use crate::container::Definition;
use crate::file::Manifest;
use crate::layout::check_machine_name;
use crate::placeholders::Values;
use crate::value::{OneOrMany, Result, Spanned, Text, Word, without_effect};

/// Stands for the group of a workload's machines in the record of a failure.
const CLIENTS: &str = "the clients";

/// Adds the path and the text of `protosim.toml` to an error.
type Locate<'a> = &'a dyn Fn(Diagnostic) -> Diagnostic;

/// The environment of this process, for the variables in a Compose file.
pub fn variables() -> Variables {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        name.into_string().ok().zip(value.into_string().ok())
    };
    std::env::vars_os().filter_map(text).collect()
}

/// The name of a service's machine group. Programs can still use the name of the service.
pub fn group_name(service: &str) -> String {
    let name = service.to_lowercase();
    if check_machine_name(&name).is_ok() { name } else { format!("service-{name}") }
}

/// Whether another service waits for this one to meet a condition.
pub fn is_awaited(project: &Project, name: &str, condition: Condition) -> bool {
    project.services.iter().any(|(_, other)| other.dependencies.get(name) == Some(&condition))
}

/// Refuses a project with more containers than a cluster can have.
pub fn check_size(project: &Project) -> Result<()> {
    let count: usize =
        project.services.iter().map(|(_, service)| usize::from(service.replicas)).sum();
    if count <= MACHINES_MAX.into() {
        return Ok(());
    }
    let message =
        format!("the Compose file has {count} containers, and a cluster at most {MACHINES_MAX}");
    Err(Diagnostic::new(message)
        .hint("list those that the test needs in `services` of protosim.toml"))
}

/// Begins the name under which a configuration lists an image among its sources.
pub const IMAGE_KEY_PREFIX: &str = "the image of ";

/// The name under which a failure records the image of a machine group.
fn image_key(group: &str) -> String {
    format!("{IMAGE_KEY_PREFIX}{group}")
}

/// A service as `docker compose run --entrypoint` changes it.
fn with_entrypoint(service: &Service, entrypoint: Option<&Text>) -> Result<Service> {
    let Some(line) = entrypoint else { return Ok(service.clone()) };
    let Some(words) = shlex::split(line.get_ref()) else {
        return line.refuse("the entrypoint has an unclosed quote");
    };
    Ok(Service { entrypoint: Some(words), command: None, ..service.clone() })
}

/// The interfaces of the service `name`.
fn endpoints(project: &Project, name: &str, service: &Service) -> Vec<Endpoint> {
    let all = project.services.iter().flat_map(|(_, other)| other.networks.values());
    let networks: BTreeSet<_> = all.map(|membership| &membership.network).collect();
    let mut endpoints = Vec::new();
    for (subnet, network) in (0..=u8::MAX).zip(networks) {
        if let Some(own) = service.networks.values().find(|own| own.network == *network) {
            // The service's other names are valid in all of its networks.
            let scoped = own.aliases.difference(&service.aliases).filter(|alias| *alias != name);
            let aliases = scoped.map(|alias| alias.to_lowercase()).collect();
            endpoints.push(Endpoint {
                network: network.to_lowercase(),
                subnet,
                is_internal: own.is_internal,
                aliases,
            });
        }
    }
    endpoints.sort_by_key(|endpoint| endpoint.is_internal);
    endpoints
}

/// Gets each image once.
struct Images<'a> {
    store: Store,
    known: BTreeMap<String, Arc<Image>>,
    directory: &'a Path,
    /// The parameters with one value. Only these can be a part of the name of an image.
    values: Values,
    locate: Locate<'a>,
    flags: &'a Flags,
    /// Whether a saved failure has chosen any of the images.
    has_recorded: bool,
}

impl Images<'_> {
    /// `image` replaces that of the service.
    fn define(
        &mut self,
        group: &str,
        mut service: Service,
        image: Option<&Text>,
    ) -> Result<Definition> {
        let key = image_key(group);
        let mut recorded = self.flags.recorded.iter().find(|(name, _)| *name == key);
        if let Some(image) = image {
            service.image = image.fill(&self.values).map_err(self.locate)?;
            service.build = None;
            // With `--set`, the user asks for this very image.
            let mut parameters = self.flags.parameters.iter();
            if parameters.any(|(name, _)| image.get_ref().contains(&format!("{{{name}}}"))) {
                recorded = None;
            }
        }
        self.has_recorded |= recorded.is_some();
        let request = Request {
            name: &service.image,
            build: service.build.as_ref(),
            never_pulls: service.never_pulls,
            recorded: recorded.map(|(_, id)| id.as_str()),
        };

        // An error points at the file that has named the image.
        let place = service.place.clone().unwrap_or_default();
        let result = self.get(request).and_then(|image| Definition::new(service, image));
        result.map_err(|error| match image {
            Some(image) => (self.locate)(error.at(image.span())),
            None => place.locate(error),
        })
    }

    fn get(&mut self, request: Request<'_>) -> Result<Arc<Image>> {
        let key = request.recorded.unwrap_or(request.name);
        if let Some(known) = self.known.get(key) {
            return Ok(Arc::clone(known));
        }
        let fetched = Arc::new(self.store.image(request, self.directory)?);
        self.known.insert(key.to_owned(), Arc::clone(&fetched));
        Ok(fetched)
    }
}

impl Manifest {
    /// Adds the services of `compose`, and loads the images of all machines.
    pub(crate) fn load_containers(
        &mut self,
        directory: &Path,
        flags: &Flags,
        locate: Locate<'_>,
    ) -> Result<()> {
        let mut values = Values::new();
        for (name, choices) in &self.parameters {
            let OneOrMany(choices) = choices.get_ref();
            if let [Word(only)] = &choices[..] {
                values.insert(name.clone(), only.clone());
            }
        }
        let images = &mut Images {
            store: Store::default(),
            known: BTreeMap::new(),
            directory,
            values,
            locate,
            flags,
            has_recorded: false,
        };

        if let Some(options) = self.compose_options(directory).map_err(locate)? {
            let project = Project::load(&options)?;
            self.add_services(&project, images)?;
            self.compose_files.extend(project.files);
        }

        for entry in &self.workloads {
            if let Some(service) = entry.table.service()
                && entry.clients.container.is_none()
            {
                return service
                    .name
                    .refuse("none of the Compose files defines this service")
                    .map_err(locate);
            }
        }

        // A table with an `image` and no service is a container with default settings.
        for (group, table) in &mut self.machines {
            if table.image.is_some() && table.container.is_none() {
                let image = table.image.as_ref();
                table.container =
                    Some(images.define(group.get_ref(), Service::default(), image)?);
            }
        }
        if images.has_recorded {
            let note = "note: using the recorded images. To test a fix in one, add `--rebuild`";
            writeln!(io::stderr(), "{note}").ok();
        }
        Ok(())
    }

    /// The keys that stand for a command line of Compose. `None` without a Compose file.
    fn compose_options(&self, directory: &Path) -> Result<Option<Options>> {
        let Some(files) = &self.compose else {
            let reason = "there is no `compose`";
            without_effect("profiles", self.profiles.first(), reason)?;
            without_effect("env_file", self.env_file.as_ref(), reason)?;
            without_effect("compose_variables", self.compose_variables.values().next(), reason)?;
            without_effect("project_directory", self.project_directory.as_ref(), reason)?;
            return Ok(None);
        };
        let paths = |names: &Spanned<OneOrMany<String>>| {
            Vec::from_iter(names.get_ref().0.iter().map(|name| directory.join(name)))
        };
        let mut environment = variables();
        for (name, value) in &self.compose_variables {
            environment.insert(name.clone(), value.get_ref().clone());
        }
        let runner = self.workloads.iter().find_map(|entry| entry.table.service());
        Ok(Some(Options {
            files: paths(files),
            env_files: self.env_file.as_ref().map(paths).unwrap_or_default(),
            directory: self.project_directory.as_ref().map(|path| directory.join(path.get_ref())),
            environment,
            profiles: self.profiles.iter().map(|text| text.get_ref().clone()).collect(),
            services: self
                .services
                .as_ref()
                .map(|names| names.get_ref().iter().map(|name| name.get_ref().clone()).collect()),
            runner: runner.map(|service| service.name.get_ref().clone()),
        }))
    }

    fn add_services(&mut self, project: &Project, images: &mut Images<'_>) -> Result<()> {
        check_size(project)?;
        let span = self.compose.as_ref().map(|files| files.span()).unwrap_or_default();
        for (name, service) in &project.services {
            let group = Spanned::new(span.clone(), group_name(name));
            let mut table = self.machines.remove(&group).unwrap_or_default();
            let workload = self.workloads.iter_mut().find(|entry| {
                entry.table.service().is_some_and(|service| service.name.get_ref() == name)
            });
            if service.replicas == 0 && workload.is_none() {
                continue;
            }

            let image = table.image.as_ref();
            if let Some(workload) = workload
                && let Some(usage) = workload.table.service()
            {
                let own = with_entrypoint(service, usage.entrypoint).map_err(images.locate)?;
                let mut definition = images.define(CLIENTS, own, image)?;
                definition.settings.endpoints = endpoints(project, name, service);
                workload.clients.container = Some(definition);
                if service.replicas == 0 || usage.replaces_server {
                    continue;
                }
            }

            let mut definition = images.define(group.get_ref(), service.clone(), image)?;
            if is_awaited(project, name, Condition::Healthy) && definition.health_check.is_none() {
                let error = Diagnostic::new(format!("`{name}` has no health check to wait for"))
                    .hint("add a `healthcheck`, or replace `service_healthy` by `service_started`");
                return Err(service.place.clone().unwrap_or_default().locate(error));
            }
            definition.settings.endpoints = endpoints(project, name, service);
            definition.settings.is_one_shot = is_awaited(project, name, Condition::Completed);
            definition.settings.health.is_awaited = is_awaited(project, name, Condition::Healthy);
            definition.service.aliases.insert(name.clone());
            definition.prefix = Some(format!("{}-{name}", project.name));
            if service.replicas > 1 {
                table.count.get_or_insert_with(|| Spanned::new(span.clone(), service.replicas));
            }
            table.container = Some(definition);
            self.machines.insert(group, table);
        }
        Ok(())
    }

    /// The containers of the servers and of the clients, each with the name of its group.
    pub(crate) fn containers(&self) -> impl Iterator<Item = (&str, &Definition)> {
        let servers =
            self.machines.iter().map(|(group, table)| (&**group.get_ref(), &table.container));
        let clients = self.workloads.iter().map(|entry| (CLIENTS, &entry.clients.container));
        servers.chain(clients).filter_map(|(group, definition)| Some((group, definition.as_ref()?)))
    }

    /// The digests of all images, and hashes of their settings, for a failure's record.
    pub(crate) fn container_sources(&self, secrets: &Secrets) -> BTreeMap<String, String> {
        let mut sources = BTreeMap::new();
        for (group, Definition { service, image, .. }) in self.containers() {
            let settings =
                format!("{:?}", (&service.entrypoint, &service.command, &service.environment));
            // A hash would give a weak password away. Its length decides the layout of memory.
            let settings =
                String::from_utf8_lossy(&secrets.masked_payload(settings.as_bytes())).into_owned();
            let hash = protosim_engine::engine::process::identity_of_text(&settings);
            sources.insert(image_key(group), image.id.clone());
            sources.insert(format!("the command and variables of {group}"), format!("{hash:016x}"));
        }
        sources
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entrypoint_of_a_suite_keeps_its_parentheses_operators_and_backslashes() {
        let line = Text::new(0..0, r#"run print(1) "a\.b\n" n>=2"#.to_owned());
        let service = with_entrypoint(&Service::default(), Some(&line)).unwrap();
        assert_eq!(service.entrypoint.unwrap(), ["run", "print(1)", r"a\.b\n", "n>=2"]);
    }
}
