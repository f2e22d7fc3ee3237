//! Reads the file, and turns it into a cluster.
//!
//! Seeds may choose among several values of a parameter, which changes the commands of machines. So
//! the cluster keeps the parsed file, and builds its machines again for each choice.
//!
//! A *parameter* is a placeholder from `[parameters]`, and `Settings` are one such choice. Loading
//! builds the machines once with each value, so that a mistake shows before any seed runs. A
//! *discovered* workload needs no table: it finds its commands in the images of the servers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protosim_cluster::config::{Config, Flags, patterns};
use protosim_cluster::scenario::Settings;
use protosim_cluster::{Cluster, Parameters};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::process::identity_of_text;
use toml::de::DeTable;

use crate::builder::{Resolved, build};
use crate::file::Manifest;
use crate::parse::{parse, parse_workload};
use crate::registry::Registry;
use crate::value::{OneOrMany, Result, Spanned, Word, within};
use crate::workload::{Parameter, Registration, Role};

/// The parsed file, with its text for error messages.
struct Source {
    manifest: Manifest,
    path: PathBuf,
    text: String,
    directory: PathBuf,
}

/// Reads a cluster from a file such as `protosim.toml`, which may use the workloads in `registry`.
///
/// # Errors
///
/// If the file cannot be read or has a mistake, or if this computer cannot run programs.
pub fn load(path: &Path, registry: &Registry, flags: Flags) -> Result<Arc<Cluster>> {
    let source = Source::read(path, registry.workloads, &flags)?;
    let manifest = &source.manifest;
    let Resolved { mut config, workloads } = source.resolve_all()?;

    let hash = format!("{:016x}", identity_of_text(&source.text));
    config.sources.push(("protosim.toml".to_owned(), hash));
    config.sources.extend(manifest.container_sources(&config.secrets));
    // `--focus` replaces the key, whose commit may not even exist in this clone.
    if flags.focus.is_empty() {
        for word in &manifest.faults.focus {
            let focus = word.locate(patterns(word.get_ref(), &source.directory));
            config.faults.focus.extend(focus.map_err(|error| source.locate(error))?);
        }
    }

    let mut cluster = Cluster::new(config.finish(flags, &source.directory)?, (registry.searches)());
    cluster.health_checks = registry.health_checks;
    // The process that repeats a seed of a sweep reads these files again.
    for file in manifest.compose_files.iter().chain([&source.path]) {
        let target = file.canonicalize().unwrap_or_else(|_| file.clone());
        cluster.host_view.watch(&target.to_string_lossy());
    }
    for workload in workloads {
        workload.install(&mut cluster);
    }

    let given = manifest.seeds_per_boot.as_ref();
    let seeds_per_boot = given.map(|count| within(Some(count), 1..=1_000_000, 1)).transpose();
    let values = manifest.parameters.iter().map(|(name, values)| {
        (name.clone(), values.get_ref().0.iter().map(|word| word.0.clone()).collect())
    });
    cluster.parameters = Some(Parameters {
        values: values.collect(),
        seeds_per_boot: seeds_per_boot.map_err(|error| source.locate(error))?,
        resolve: Box::new(move |settings| Ok(source.resolve(settings)?.config)),
    });
    Ok(Arc::new(cluster))
}

/// The servers that `text` describes, as if it were a file in `directory` without workloads. The
/// caller adds its clients, and finishes the configuration.
///
/// # Errors
///
/// If a program or an image is missing.
pub fn load_servers(text: &str, directory: &Path, flags: &Flags) -> Result<Config> {
    let mut manifest = parse(text, &[])?;
    manifest.add_known_services(directory)?;
    manifest.load_containers(directory, flags, &std::convert::identity)?;
    let Resolved { mut config, .. } = build(&manifest, directory, &Settings::new())?;
    config.sources.extend(manifest.container_sources(&config.secrets));
    Ok(config)
}

impl Source {
    /// Parses the file, and gives each of the parameters in `flags` one value.
    fn read(path: &Path, registry: &[Registration], flags: &Flags) -> Result<Self> {
        let fixed = &flags.parameters;
        let unreadable = |error: std::io::Error| {
            let unreadable = Diagnostic::new(format!("cannot read {}: {error}", path.display()));
            if path.exists() { unreadable } else { unreadable.hint("`protosim init` writes one") }
        };
        let text = protosim_files::read_text(path).map_err(unreadable)?;
        let file = std::fs::canonicalize(path).map_err(unreadable)?;
        let directory = file.parent().unwrap_or(&file).to_owned();
        let locate = |error: Diagnostic| error.in_file(path, &text);
        let mut manifest = parse(&text, registry).map_err(locate)?;

        // Images depend on parameters, and workloads derive further parameters from images.
        manifest.fix_parameters(fixed);
        manifest.add_known_services(&directory).map_err(locate)?;
        manifest.add_workers(&directory).map_err(locate)?;
        manifest.load_containers(&directory, flags, &locate)?;
        manifest.discover(registry).map_err(locate)?;
        manifest.fix_parameters(fixed);
        if let Some((name, _)) =
            fixed.iter().find(|(name, _)| !manifest.parameters.contains_key(name))
        {
            return Err(format!("--set: {} has no parameter `{name}`", path.display()).into());
        }
        Ok(Self { manifest, path: path.into(), text, directory })
    }

    fn locate(&self, error: Diagnostic) -> Diagnostic {
        error.in_file(&self.path, &self.text)
    }

    fn resolve(&self, settings: &Settings) -> Result<Resolved> {
        build(&self.manifest, &self.directory, settings).map_err(|error| self.locate(error))
    }

    /// The result for the first values. Each other value is checked too, and machines see the
    /// directories that it needs.
    fn resolve_all(&self) -> Result<Resolved> {
        let mut first = self.resolve(&Settings::new())?;
        let mut shared: BTreeSet<String> = first.config.host.shared.drain(..).collect();
        for (name, values) in &self.manifest.parameters {
            for Word(value) in values.get_ref().0.iter().skip(1) {
                let other = self.resolve(&[(name.clone(), value.clone())].into())?;
                let mut pairs = first.workloads.iter().zip(&other.workloads);
                if other.config.date != first.config.date
                    || !pairs.all(|(first, other)| first.equals(&**other))
                {
                    let error =
                        Diagnostic::new("the date and the workload must be the same for all seeds")
                            .hint("give this parameter one value, and use `--set`");
                    return Err(self.locate(error.at(values.span())));
                }
                shared.extend(other.config.host.shared);
            }
        }
        first.config.host.shared = shared.into_iter().collect();
        Ok(first)
    }
}

impl Manifest {
    fn fix_parameters(&mut self, fixed: &[(String, String)]) {
        for (name, value) in fixed {
            if let Some(values) = self.parameters.get_mut(name) {
                *values.get_mut() = OneOrMany(vec![Word(value.clone())]);
            }
        }
    }

    /// Adds the workloads and the parameters that follow from the images of the servers.
    fn discover(&mut self, registry: &[Registration]) -> Result<()> {
        let containers: Vec<_> =
            self.machines.values().flat_map(|group| &group.container).collect();
        let has_workload = !self.workloads.is_empty();
        for registration in registry.iter().filter(|known| known.role == Role::Discovered) {
            if self.workloads.iter().any(|entry| entry.clients.workload == registration.name) {
                continue;
            }
            let entry = parse_workload(registration, 0..0, DeTable::new())?;
            let Some(Parameter { name, values }) = entry.table.parameter(&containers) else {
                continue;
            };
            if !has_workload && !values.is_empty() {
                self.workloads.push(entry);
            } else if let Some(choice) = self.parameters.get(name) {
                // The test would pass without running what the user has chosen.
                let hint = format!("add `[workload.{}]`, or remove it", registration.name);
                return choice
                    .refuse(Diagnostic::new(format!("`{name}` has no effect")).hint(hint));
            }
        }

        for entry in &self.workloads {
            let Some(parameter) = entry.table.parameter(&containers) else { continue };
            if parameter.values.is_empty() {
                continue;
            }
            let values = OneOrMany(parameter.values.into_iter().map(Word).collect());
            self.parameters
                .entry(parameter.name.to_owned())
                .or_insert_with(|| Spanned::new(entry.clients.span.clone(), values));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Quotes a mistake in the table `[machines.db]`, followed by its error.
    fn error_for(mistake: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("protosim.toml");
        std::fs::write(&path, format!("[machines.db]\n{mistake}\n")).unwrap();
        let source = Source::read(&path, &[], &Flags::default());
        let error = source.and_then(|source| source.resolve_all()).err().expect(mistake);
        let error = error.to_string().replace(path.to_str().unwrap(), "protosim.toml");
        format!("> {}\n{}", mistake.replace('\n', "\n> "), error.trim_end())
    }

    #[test]
    fn mistakes_in_machines_have_a_location_and_a_remedy() {
        let mistakes = [
            "run = 'sh'\nreday = {}",
            "count = 2",
            "trusted = true",
            "run = 'no-such-program'",
            "run = 'sh {nmae}'",
            "run = 'sh'\ncount = 33",
            "run = 'sh'\nleader = '('",
            "run = 'sh'\nafter = ['db']",
            "run = 'sh'\nafter = ['web']\n[machines.web]\nrun = 'sh'\nafter = ['db']",
            "run = 'sh'\naliases = ['db']",
            "run = 'sh'\n[faults]\nmachines.db = ['kil']",
            "run = 'sh'\nrollback = true",
            "run = 'sh'\nrestart = 'sometimes'",
            "run = 'sh'\n[machines.any-server]\nrun = 'sh'",
            "run = '{x}'\n[parameters]\nx = ['sh', 'no-such-program']",
        ];
        insta::assert_snapshot!(mistakes.map(error_for).join("\n\n"));
    }
}
