//! Parameters with several values, of which each seed draws one.
//!
//! A setting changes commands and files, so the cluster must boot again. Consecutive seeds share
//! their settings, and with them a snapshot.

#![expect(clippy::disallowed_types, reason = "all workers share the resolved projects")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use protosim_engine::engine::Seed;

use super::manifest::Manifest;
use super::{Mistake, Project, resolve};

/// A value for some of the parameters. The others have their first one.
pub(crate) type Settings = BTreeMap<String, String>;

/// The file, which each combination of values is resolved from.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) manifest: Manifest,
    pub(super) path: PathBuf,
    pub(super) text: String,
    pub(super) directory: PathBuf,
}

impl Source {
    fn resolve(&self, settings: &Settings) -> Result<Project, String> {
        let project = resolve::project(&self.manifest, &self.directory, settings);
        project.map_err(|mistake| mistake.render(&self.path, &self.text))
    }

    /// The project with the first values. Each other value is checked too, and machines see the
    /// directories that it needs.
    pub(super) fn project(&self) -> Result<Project, String> {
        let mut first = self.resolve(&Settings::new())?;
        let mut shared: BTreeSet<String> = first.host.shared.drain(..).collect();
        for (name, values) in &self.manifest.parameters {
            for value in values.get_ref().0.iter().skip(1) {
                let other = self.resolve(&[(name.clone(), value.0.clone())].into())?;
                if other.mix() != first.mix() || other.host.root != first.host.root {
                    let message = "the model, its operations and `root` must be equal for all \
                                   seeds: give this parameter one value, and use `--set`";
                    let mistake = Mistake::new(values.span(), message);
                    return Err(mistake.render(&self.path, &self.text));
                }
                shared.extend(other.host.shared);
            }
        }
        first.host.shared = shared.into_iter().collect();
        Ok(first)
    }
}

impl Project {
    /// The parameters that have several values.
    pub(crate) fn choices(&self) -> impl Iterator<Item = (&str, Vec<&str>)> {
        let parameters = self.source.iter().flat_map(|source| &source.manifest.parameters);
        let several = parameters.filter(|(_, values)| values.get_ref().0.len() > 1);
        several
            .map(|(name, values)| (&**name, values.get_ref().0.iter().map(|it| &*it.0).collect()))
    }

    pub(crate) fn has_parameter(&self, name: &str) -> bool {
        self.source.as_ref().is_some_and(|source| source.manifest.parameters.contains_key(name))
    }

    /// The settings of a seed. The first seeds have the first values.
    pub(crate) fn draw_settings(&self, seed: Seed) -> Settings {
        let block = seed.number() / u64::from(self.seeds_per_boot);
        let draw = |(name, values): (&str, Vec<&str>)| {
            let stream = &mut Seed::new(block).stream(&format!("setting {name}"));
            let value = if block == 0 { values[0] } else { stream.pick(&values) };
            (name.to_owned(), value.to_owned())
        };
        self.choices().map(draw).collect()
    }

    /// The value of each parameter that has several. One that `--set` has fixed is not among them.
    pub(crate) fn complete(&self, settings: &Settings) -> Settings {
        let value = |(name, values): (&str, Vec<&str>)| {
            (name.to_owned(), settings.get(name).map_or(values[0], |it| it).to_owned())
        };
        self.choices().map(value).collect()
    }

    /// The project with these settings. Only its machines may differ from those of `self`.
    pub(crate) fn with(&'static self, settings: &Settings) -> Result<&'static Self, String> {
        static RESOLVED: Mutex<BTreeMap<Settings, &Project>> = Mutex::new(BTreeMap::new());
        let settings = self.complete(settings);
        let Some(source) = self.source.as_ref().filter(|_| !settings.is_empty()) else {
            return Ok(self);
        };
        let mut resolved = RESOLVED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(project) = resolved.get(&settings) {
            return Ok(project);
        }
        let project = Box::leak(Box::new(source.resolve(&settings)?));
        Ok(resolved.entry(settings).or_insert(project))
    }
}
