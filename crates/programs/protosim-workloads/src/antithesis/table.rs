//! The table `[workload.antithesis]`. It finds test templates in images and in bind mounts.
//!
//! A *template* is a directory of commands below `DIRECTORY`. The loader of `protosim.toml` first
//! calls `parameter`, which makes the template a setting that seeds draw. For a drawn value,
//! `resolve` then gives each server the commands of that template.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_config::{
    Builder, Clients, Definition, Parameter, Registration, Result, Role, Spanned, WorkloadSettings,
    WorkloadTable, duration, program_in_image,
};
use protosim_containers::compose::MountSource;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use schemars::JsonSchema;
use serde::Deserialize;

use super::role::TestRole;
use super::workload::{NAME, TestTemplates};
use crate::shared::DEFAULT_WITHIN;

pub(crate) const REGISTRATION: Registration =
    Registration::new::<AntithesisTable>(NAME, Role::Discovered);

const DIRECTORY: &str = "/opt/antithesis/test/v1";

/// The parameter that names the template of a run, followed by its `first_` command if it has
/// several. That runs in the boot, so consecutive seeds share it.
const PARAMETER: &str = "test_template";

/// The servers run the Antithesis test templates in their images. This is the default workload of a
/// cluster that has any.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct AntithesisTable {
    /// The period in which drivers start and faults are injected. Defaults to 10 times `timeout`.
    duration: Option<Spanned<Span>>,
    /// How long commands may keep running after the faults stop. Defaults to 5m.
    within: Option<Spanned<Span>>,
}

/// The machines have all settings of a template.
struct Settings;

impl WorkloadTable for AntithesisTable {
    fn parameter(&self, containers: &[&Definition]) -> Option<Parameter> {
        // The commands of one template may be spread over several images.
        let mut first_commands = BTreeMap::<String, BTreeSet<String>>::new();
        for definition in containers {
            for template in list(definition, DIRECTORY.as_ref()) {
                for (role, name) in files(definition, &template) {
                    let firsts = first_commands.entry(template.clone()).or_default();
                    if role == TestRole::First {
                        firsts.insert(format!("{template}/{name}"));
                    }
                }
            }
        }

        let mut values = Vec::new();
        for (template, firsts) in first_commands {
            if firsts.len() > 1 {
                values.extend(firsts);
            } else {
                values.push(template);
            }
        }
        Some(Parameter { name: PARAMETER, values })
    }

    fn resolve(
        &self,
        builder: &mut Builder<'_>,
        clients: &Clients,
    ) -> Result<Box<dyn WorkloadSettings>> {
        let hint = format!("a template is a directory in {DIRECTORY}");
        let Some(choice) = builder.values.get(PARAMETER).cloned() else {
            return clients.refuse(Diagnostic::new("no container has a test template").hint(hint));
        };
        if add_commands(builder, &choice)? == 0 {
            let message = format!("no container runs a test template with the name `{choice}`");
            return clients.refuse(Diagnostic::new(message).hint(hint));
        }

        // The `first_` command is a part of the boot.
        builder.needs_full_boot = true;
        let has_other_workload = builder.machines.iter().any(|machine| machine.is_client());
        let load = &mut builder.load;
        let own_duration = duration(self.duration.as_ref(), load.duration)?;
        load.duration =
            if has_other_workload { load.duration.max(own_duration) } else { own_duration };
        load.drain_timeout =
            load.drain_timeout.max(Some(duration(self.within.as_ref(), DEFAULT_WITHIN)?));
        Ok(Box::new(Settings))
    }
}

impl WorkloadSettings for Settings {
    fn install(self: Box<Self>, cluster: &mut Cluster) {
        cluster.workloads.push(Arc::new(TestTemplates { config: Arc::clone(&cluster.config) }));
    }
}

/// Gives each server its commands for one value of [`PARAMETER`]. Returns their total number.
fn add_commands(builder: &mut Builder<'_>, choice: &str) -> Result<usize> {
    let (template, chosen_first) = match choice.split_once('/') {
        Some((template, first)) => (template, Some(first)),
        None => (choice, None),
    };
    let mut count = 0;
    for position in 0..builder.server_count() {
        let Some(definition) = builder.server_container(position) else { continue };
        let base = builder.server_scope(position)?.base.expect("it has an image");
        for (role, name) in files(definition, template) {
            if role == TestRole::First && chosen_first.is_some_and(|first| first != name) {
                continue;
            }
            let program = program_in_image(&base, vec![format!("{DIRECTORY}/{template}/{name}")]);
            builder.machines[usize::from(position)].commands.insert(name, Arc::new(program));
            count += 1;
        }
    }
    Ok(count)
}

/// The names in a directory of a container, apart from helpers.
fn list(definition: &Definition, directory: &Path) -> BTreeSet<String> {
    let mut location =
        definition.image.locate(&directory.to_string_lossy()).unwrap_or_default().into();
    let mut names = BTreeSet::new();
    for (target, mount) in &definition.service.mounts {
        let MountSource::Bind(source) = &mount.source else { continue };
        if let Ok(inner) = directory.strip_prefix(target) {
            location = source.join(inner);
        } else if let Ok(inner) = Path::new(target).strip_prefix(directory) {
            names.extend(inner.iter().next().map(|name| name.display().to_string()));
        }
    }
    let entries = std::fs::read_dir(location).into_iter().flatten().flatten();
    names.extend(entries.map(|entry| entry.file_name().display().to_string()));
    names.retain(|name| !name.starts_with("helper_"));
    names
}

fn files(definition: &Definition, template: &str) -> impl Iterator<Item = (TestRole, String)> {
    let names = list(definition, &Path::new(DIRECTORY).join(template));
    names.into_iter().filter_map(|name| Some((TestRole::of(&name)?, name)))
}
