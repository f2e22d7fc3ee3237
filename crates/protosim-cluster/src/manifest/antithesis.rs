//! Finds the test templates of Antithesis in images and in bound directories.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use protosim_containers::compose::MountSource;
use protosim_kernel::Command;

use super::container::Definition;
use super::file::{Manifest, OneOrMany, Spanned, Word};
use crate::config::{Program, TestRole};

const DIRECTORY: &str = "/opt/antithesis/test/v1";

/// The parameter that names the template of a run, followed by its `first_` command if it has
/// several. That runs in the boot, so consecutive seeds share it.
pub(super) const PARAMETER: &str = "test_template";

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

/// Lets seeds choose among the templates, unless the file has another workload or chooses itself.
pub(super) fn add_parameter(manifest: &mut Manifest) {
    let mut firsts = BTreeMap::<String, BTreeSet<String>>::new();
    for definition in manifest.machines.values().filter_map(|table| table.container.as_ref()) {
        for template in list(definition, DIRECTORY.as_ref()) {
            for (role, name) in files(definition, &template) {
                let first = (role == TestRole::First).then(|| format!("{template}/{name}"));
                firsts.entry(template.clone()).or_default().extend(first);
            }
        }
    }
    if manifest.workload.is_none() && !firsts.is_empty() {
        let choices =
            firsts.into_iter().flat_map(
                |(template, firsts)| if firsts.len() > 1 { firsts } else { [template].into() },
            );
        let values = Spanned::new(0..0, OneOrMany(choices.map(Word).collect()));
        manifest.parameters.entry(PARAMETER.to_owned()).or_insert(values);
    }
}

/// The commands that a container has for one value of [`PARAMETER`].
pub(super) fn commands(
    definition: &Definition,
    base: &Command,
    choice: &str,
) -> Vec<(TestRole, Arc<Program>)> {
    let (template, first) = choice.split_once('/').unwrap_or((choice, ""));
    files(definition, template)
        .filter(|(role, name)| *role != TestRole::First || first.is_empty() || name == first)
        .map(|(role, name)| {
            (role, Arc::new(Program::like(base, vec![format!("{DIRECTORY}/{template}/{name}")])))
        })
        .collect()
}
