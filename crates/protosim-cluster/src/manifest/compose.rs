//! Turns the services of a Compose file into kinds of machines, and gets all images.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use protosim_containers::compose::{Condition, Project, Service, Variables, find_files};
use protosim_containers::image::{Image, Store};
use protosim_diagnostic::Diagnostic as Error;
use protosim_engine::engine::{NodeIndex, Span};

use super::container::Definition;
use super::file::{Manifest, Spanned, Text, without_effect};
use super::placeholders::Values;
use super::resolve::{Resolver, Result, check_machine_name};
use super::{antithesis, volumes};
use crate::config::{ConfigError, MACHINES_MAX, MachineConfig, Program, address};

/// Adds the place in `protosim.toml` to an error.
type Locate<'a> = &'a dyn Fn(ConfigError) -> ConfigError;

/// The usual commands of suites, by a file that projects with such a suite have.
const SUITES: [(&str, &str); 7] = [
    (".venv/bin/pytest", ".venv/bin/pytest --junitxml=junit.xml"),
    ("pytest.ini", PYTEST),
    ("conftest.py", PYTEST),
    ("tests/conftest.py", PYTEST),
    ("pyproject.toml", PYTEST),
    ("package.json", "npm test"),
    (".rspec", "bundle exec rspec"),
];
const PYTEST: &str = "python3 -m pytest --junitxml=junit.xml";

fn variables() -> Variables {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        name.into_string().ok().zip(value.into_string().ok())
    };
    std::env::vars_os().filter_map(text).collect()
}

/// The name of the machines of a service. Programs can still use that of the service.
fn kind_name(service: &str) -> String {
    let name = service.to_lowercase();
    if check_machine_name(&name).is_ok() { name } else { format!("service-{name}") }
}

/// A first `protosim.toml` for the Compose file in a directory, and whether that can be simulated.
#[must_use]
pub fn starter(directory: &Path) -> Option<(String, Result<()>)> {
    let files = find_files(directory);
    let mut text = match &*files {
        [] => return None,
        [file] => format!("compose = {file:?}\n"),
        _ => format!("compose = {files:?}\n"),
    };
    let paths: Vec<_> = files.iter().map(|file| directory.join(file)).collect();
    let project = Project::load(&paths, &variables(), &[], None);
    let services = project.as_ref().map_or(&[][..], |project| &project.services);
    let tests = services.iter().find(|(name, _)| ["test", "tests", "sut"].contains(&&**name));
    let suite = SUITES.iter().find(|(file, _)| directory.join(file).exists());
    let mut sources = directory.join("tests").read_dir().into_iter().flatten().flatten();
    let has_python = sources.any(|it| it.path().extension().is_some_and(|it| it == "py"));
    let suite = suite.map(|(_, command)| *command).or_else(|| has_python.then_some(PYTEST));
    let workload = match (tests, suite) {
        (Some((name, _)), _) => format!("\n[workload]\nservice = {name:?}\n"),
        (None, Some(command)) => format!("\n[workload]\nsuite = {command:?}\n"),
        (None, None) => {
            "\n# [workload]\n# suite = \"the command that runs your tests\"\n".to_owned()
        }
    };
    for (name, service) in services.iter().filter(|_| tests.is_some() || suite.is_some()) {
        if service.build.is_none()
            && service.replicas > 0
            && project
                .as_ref()
                .is_ok_and(|project| !is_awaited(project, name, Condition::Completed))
            && tests.is_none_or(|tests| tests.0 != *name)
        {
            let name = kind_name(name);
            let key = if name.contains('.') { format!("{name:?}") } else { name };
            text +=
                &format!("machines.{key}.trusted = true  # it has outages, but never crashes\n");
        }
    }
    Some((text + &workload, project.and_then(|project| check_size(&project))))
}

/// Whether another service waits for this one to meet a condition.
fn is_awaited(project: &Project, name: &str, condition: Condition) -> bool {
    project.services.iter().any(|(_, other)| other.dependencies.get(name) == Some(&condition))
}

fn check_size(project: &Project) -> Result<()> {
    let count: usize =
        project.services.iter().map(|(_, service)| usize::from(service.replicas)).sum();
    if count <= MACHINES_MAX.into() {
        return Ok(());
    }
    let message =
        format!("the Compose file has {count} containers, and a cluster at most {MACHINES_MAX}");
    Err(ConfigError::new(message).hint("give the services that the test does not need a profile"))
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
            (service.image, service.build) = (image.fill(&self.values).map_err(self.locate)?, None);
        }
        let place = service.place.clone().unwrap_or_default();
        let result = self.get(&service).and_then(|image| Definition::new(service, image));
        result.map_err(|error| match image {
            Some(image) => (self.locate)(error.at(image.span())),
            None => place.locate(error),
        })
    }

    fn get(
        &mut self,
        Service { image, build, .. }: &Service,
    ) -> std::result::Result<Arc<Image>, Error> {
        if !self.known.contains_key(image) {
            self.known.insert(
                image.clone(),
                Arc::new(self.store.image(image, build.as_ref(), self.directory)?),
            );
        }
        Ok(Arc::clone(&self.known[image]))
    }
}

impl Manifest {
    /// Adds the services of `compose`, and loads the images of all machines.
    pub(super) fn load_containers(&mut self, directory: &Path, locate: Locate<'_>) -> Result<()> {
        let fixed = self.parameters.iter().filter(|(_, values)| values.get_ref().0.len() == 1);
        let values =
            fixed.map(|(name, values)| (name.clone(), values.get_ref().0[0].0.clone())).collect();
        let images = &mut Images {
            store: Store::default(),
            known: BTreeMap::new(),
            directory,
            values,
            locate,
        };
        let runner = self.workload.as_ref().and_then(|table| table.get_ref().service.clone());
        if let Some(files) = &self.compose {
            let paths: Vec<_> = files.get_ref().0.iter().map(|file| directory.join(file)).collect();
            let profiles: Vec<_> =
                self.profiles.iter().map(|text| text.get_ref().clone()).collect();
            let wanted = runner.as_ref().map(|name| &**name.get_ref());
            let project = Project::load(&paths, &variables(), &profiles, wanted);
            self.add_services(&project?, images)?;
        } else {
            without_effect("profiles", self.profiles.first(), "there is no `compose`")
                .map_err(locate)?;
        }
        if let Some(name) =
            runner.filter(|_| self.workload.iter().all(|it| it.get_ref().container.is_none()))
        {
            return name.refuse("no file of `compose` has this service").map_err(locate);
        }
        for table in
            self.machines.values_mut().filter(|it| it.image.is_some() && it.container.is_none())
        {
            table.container = Some(images.define(Service::default(), table.image.as_ref())?);
        }
        antithesis::add_parameter(self);
        Ok(())
    }

    fn add_services(&mut self, project: &Project, images: &mut Images<'_>) -> Result<()> {
        check_size(project)?;
        let span = self.compose.as_ref().map(|files| files.span()).unwrap_or_default();
        let mut services: Vec<_> = project.services.iter().collect();
        // A service may use the image that another one builds.
        services.sort_by_key(|(_, service)| service.build.is_none());
        for (name, service) in services {
            let kind = Spanned::new(span.clone(), kind_name(name));
            let mut table = self.machines.remove(&kind).unwrap_or_default();
            let workload = self.workload.as_mut().map(|table| table.get_mut());
            let workload =
                workload.filter(|table| table.service.iter().any(|it| it.get_ref() == name));
            if service.replicas == 0 && workload.is_none() {
                continue;
            }
            let mut definition = images.define(service.clone(), table.image.as_ref())?;
            if let Some(workload) = workload {
                workload.container = Some(definition.clone());
                if service.replicas == 0 || workload.suite.is_none() {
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
            self.machines.insert(kind, table);
        }
        Ok(())
    }

    /// The digests of all images, and hashes of their settings, for a failure's record.
    pub(super) fn container_sources(&self) -> BTreeMap<String, String> {
        let servers =
            self.machines.iter().map(|(kind, table)| (&**kind.get_ref(), &table.container));
        let suite = self.workload.iter().map(|table| ("the suite", &table.get_ref().container));
        let mut sources = BTreeMap::new();
        for (kind, definition) in servers.chain(suite) {
            let Some(Definition { service, image, .. }) = definition else { continue };
            let settings =
                format!("{:?}", (&service.entrypoint, &service.command, &service.environment));
            let hash = protosim_engine::engine::process::identity_of_text(&settings);
            sources.insert(format!("the image of {kind}"), image.id.clone());
            sources.insert(format!("the command and variables of {kind}"), format!("{hash:016x}"));
        }
        sources
    }
}

impl Resolver<'_> {
    /// Gives the current machine the files and the settings of a container.
    pub(super) fn contain(&self, definition: &Definition, machine: &mut MachineConfig) {
        let mut container = definition.instance(&machine.name, address(self.server_count()));
        for (service, condition) in
            definition.service.dependencies.iter().filter(|_| !machine.is_client)
        {
            // A service without replicas has no machines.
            let others = self.select(&Spanned::new(0..0, kind_name(service))).unwrap_or_default();
            for other in others.into_iter().map(NodeIndex::new) {
                if *condition == Condition::Started && !machine.after.contains(&other) {
                    container.after_start.insert(other);
                }
                machine.after.push(other);
            }
        }
        machine.container = Some(Arc::new(container));
        machine.directories.extend(self.base.as_ref().map(|base| base.directory.clone()));
        volumes::add(definition, machine);
    }

    /// Completes a server that has an image. What the file says about it has precedence.
    pub(super) fn serve(
        &self,
        definition: &Definition,
        kind: &Text,
        index: u8,
        machine: &mut MachineConfig,
    ) -> Result<()> {
        let (table, base) =
            (&self.manifest.machines[kind], self.base.as_ref().expect("it has an image"));
        self.contain(definition, machine);
        if table.run.is_none() {
            let missing = || {
                ConfigError::new(format!("`{}` has no command", kind.get_ref()))
                    .hint("give it one, or add `run`")
            };
            machine.run =
                vec![Arc::new(kind.locate(definition.main(base, None).ok_or_else(missing))?)];
        }
        let probe =
            definition.health_check.clone().map(|words| Arc::new(Program::like(base, words)));
        machine.ready.probe = machine.ready.probe.take().or(probe);
        if let (None, Some(period)) = (&table.grace, definition.service.stop_grace_period) {
            machine.grace = Some(Span::from_ns(period));
        }
        let numbered = definition.prefix.as_ref().map(|prefix| format!("{prefix}-{}", index + 1));
        for alias in
            definition.service.aliases.iter().chain(&numbered).map(|alias| alias.to_lowercase())
        {
            if alias != machine.name && !machine.aliases.contains(&alias) {
                machine.aliases.push(alias);
            }
        }
        if let (None, Some(choice)) =
            (&self.manifest.workload, self.values.get(antithesis::PARAMETER))
        {
            machine.test_commands = antithesis::commands(definition, base, choice);
        }
        Ok(())
    }
}
