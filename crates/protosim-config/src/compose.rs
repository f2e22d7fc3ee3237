//! Turns the services of a Compose file into machine groups, and fetches or builds all images.
//!
//! This happens once, between parsing `protosim.toml` and building its machines. A `[machines.NAME]`
//! table with the name of a service adds to that service.
//!
//! The `Manifest` is the parsed `protosim.toml`, and a *machine group* is one of those tables. Each
//! gets a `Definition`: its service merged with its image. A workload, such as a test suite, can
//! claim a service for its clients instead.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use protosim_cluster::config::MACHINES_MAX;
use protosim_containers::compose::{Condition, Project, Service, Variables};
use protosim_containers::image::{Image, Store};
use protosim_diagnostic::Diagnostic;

use crate::container::Definition;
use crate::file::Manifest;
use crate::layout::check_machine_name;
use crate::placeholders::Values;
use crate::value::{OneOrMany, Result, Spanned, Text, Word, without_effect};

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
    Err(Diagnostic::new(message).hint("give the services that the test does not need a profile"))
}

/// Gets each image once.
struct Images<'a> {
    store: Store,
    known: BTreeMap<String, Arc<Image>>,
    directory: &'a Path,
    /// The parameters with one value. Only these can be a part of the name of an image.
    values: Values,
    locate: Locate<'a>,
}

impl Images<'_> {
    /// `image` replaces that of the service.
    fn define(&mut self, mut service: Service, image: Option<&Text>) -> Result<Definition> {
        if let Some(image) = image {
            service.image = image.fill(&self.values).map_err(self.locate)?;
            service.build = None;
        }

        // An error points at the file that has named the image.
        let place = service.place.clone().unwrap_or_default();
        let result = self.get(&service).and_then(|image| Definition::new(service, image));
        result.map_err(|error| match image {
            Some(image) => (self.locate)(error.at(image.span())),
            None => place.locate(error),
        })
    }

    fn get(&mut self, Service { image, build, .. }: &Service) -> Result<Arc<Image>> {
        if let Some(known) = self.known.get(image) {
            return Ok(Arc::clone(known));
        }
        let fetched = Arc::new(self.store.image(image, build.as_ref(), self.directory)?);
        self.known.insert(image.clone(), Arc::clone(&fetched));
        Ok(fetched)
    }
}

impl Manifest {
    /// Adds the services of `compose`, and loads the images of all machines.
    pub(crate) fn load_containers(&mut self, directory: &Path, locate: Locate<'_>) -> Result<()> {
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
        };

        // The service of a workload is loaded even if none of its profiles is active.
        let runner =
            self.workloads.iter().find_map(|entry| Some(entry.table.service()?.name.clone()));
        if let Some(files) = &self.compose {
            let paths: Vec<_> = files.get_ref().0.iter().map(|file| directory.join(file)).collect();
            let profiles: Vec<_> =
                self.profiles.iter().map(|text| text.get_ref().clone()).collect();
            let wanted = runner.as_ref().map(|name| &**name.get_ref());
            let project = Project::load(&paths, &variables(), &profiles, wanted)?;
            self.add_services(&project, images)?;
            self.compose_files.extend(project.files);
        } else {
            without_effect("profiles", self.profiles.first(), "there is no `compose`")
                .map_err(locate)?;
        }

        for entry in &self.workloads {
            if let Some(service) = entry.table.service()
                && entry.clients.container.is_none()
            {
                return service
                    .name
                    .refuse("no file of `compose` has this service")
                    .map_err(locate);
            }
        }

        // A table with an `image` and no service is a container with default settings.
        for table in self.machines.values_mut() {
            if table.image.is_some() && table.container.is_none() {
                table.container = Some(images.define(Service::default(), table.image.as_ref())?);
            }
        }
        Ok(())
    }

    fn add_services(&mut self, project: &Project, images: &mut Images<'_>) -> Result<()> {
        check_size(project)?;
        let span = self.compose.as_ref().map(|files| files.span()).unwrap_or_default();
        let mut services: Vec<_> = project.services.iter().collect();
        // A service may use the image that another one builds.
        services.sort_by_key(|(_, service)| service.build.is_none());
        for (name, service) in services {
            let group = Spanned::new(span.clone(), group_name(name));
            let mut table = self.machines.remove(&group).unwrap_or_default();
            let workload = self.workloads.iter_mut().find(|entry| {
                entry.table.service().is_some_and(|service| service.name.get_ref() == name)
            });
            if service.replicas == 0 && workload.is_none() {
                continue;
            }

            let mut definition = images.define(service.clone(), table.image.as_ref())?;
            if let Some(workload) = workload {
                workload.clients.container = Some(definition.clone());
                let is_replaced =
                    workload.table.service().is_some_and(|service| service.replaces_server);
                if service.replicas == 0 || is_replaced {
                    continue;
                }
            }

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

    /// The digests of all images, and hashes of their settings, for a failure's record.
    pub(crate) fn container_sources(&self) -> BTreeMap<String, String> {
        let servers =
            self.machines.iter().map(|(group, table)| (&**group.get_ref(), &table.container));
        let clients = self.workloads.iter().map(|entry| ("the clients", &entry.clients.container));
        let mut sources = BTreeMap::new();
        for (group, definition) in servers.chain(clients) {
            let Some(Definition { service, image, .. }) = definition else { continue };
            let settings =
                format!("{:?}", (&service.entrypoint, &service.command, &service.environment));
            let hash = protosim_engine::engine::process::identity_of_text(&settings);
            sources.insert(format!("the image of {group}"), image.id.clone());
            sources.insert(format!("the command and variables of {group}"), format!("{hash:016x}"));
        }
        sources
    }
}
