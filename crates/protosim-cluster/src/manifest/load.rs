//! Turns the file into a cluster, for each combination of its parameters.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protosim_engine::engine::process::identity_of_text;

use super::drivers::Python;
use super::file::{self, Manifest, Word, within};
use super::mix::Operations;
use super::resolve;
use crate::cluster::{Cluster, Parameters};
use crate::config::{Config, ConfigError, Flags};
use crate::scenario::Settings;
use crate::workload::{Commands, Jobs, Sequences};

struct Source {
    manifest: Manifest,
    path: PathBuf,
    text: String,
    directory: PathBuf,
    python: Python,
}

impl Cluster {
    /// Reads a cluster from a file such as `protosim.toml`.
    ///
    /// # Errors
    ///
    /// If the file cannot be read or has a mistake, or if this computer cannot run programs.
    pub fn load(path: &Path, flags: Flags) -> Result<Arc<Self>, ConfigError> {
        let source = Source::read(path, &flags.parameters)?;
        let (mut config, operations) = source.resolve_all()?;
        let hash = format!("{:016x}", identity_of_text(&source.text));
        config.sources.push(("protosim.toml".to_owned(), hash));
        config.sources.extend(source.manifest.container_sources());
        for word in source.manifest.focus.iter().filter(|_| flags.focus.is_empty()) {
            let patterns = word.locate(crate::config::patterns(word.get_ref(), &source.directory));
            config.focus.extend(patterns.map_err(|error| source.locate(error))?);
        }
        let config = config.finish(flags, &source.directory)?;
        let mut cluster = match operations {
            Some(operations) => operations.cluster(config),
            None if let Some(store) = config.store.clone() => {
                Self::new(Arc::clone(&config), Arc::new(Sequences { config, store }))
            }
            None if config.load.has_jobs() => {
                let table = source.manifest.workload.as_ref();
                let delivery = table.and_then(|it| Some(*it.get_ref().expect.as_ref()?.get_ref()));
                let jobs = Arc::new(Jobs { config, delivery: delivery.unwrap_or_default() });
                let mut cluster = Self::new(Arc::clone(&jobs.config), Arc::<Jobs>::clone(&jobs));
                cluster.oracles.push(jobs);
                cluster
            }
            None => Self::new(Arc::clone(&config), Arc::new(Commands(config))),
        };
        let seeds_per_boot = within(source.manifest.seeds_per_boot.as_ref(), 1..=1_000_000, 16);
        let values = source.manifest.parameters.iter().map(|(name, values)| {
            (name.clone(), values.get_ref().0.iter().map(|word| word.0.clone()).collect())
        });
        cluster.parameters = Some(Parameters {
            values: values.collect(),
            seeds_per_boot: seeds_per_boot.map_err(|error| source.locate(error))?,
            resolve: Box::new(move |settings| Ok(source.resolve(settings)?.0)),
        });
        Ok(Arc::new(cluster))
    }
}

impl Source {
    /// Parses the file, and gives each of the parameters in `fixed` one value.
    fn read(path: &Path, fixed: &[(String, String)]) -> Result<Self, ConfigError> {
        let unreadable = |error| {
            let error = ConfigError::new(format!("cannot read {}: {error}", path.display()));
            error.hint("`protosim init` writes one")
        };
        let text = std::fs::read_to_string(path).map_err(unreadable)?;
        let file = std::fs::canonicalize(path).map_err(unreadable)?;
        let mut manifest = file::parse(&text).map_err(|error| error.in_file(path, &text))?;
        let directory: PathBuf = file.parent().unwrap_or(&file).into();
        let set = |manifest: &mut Manifest, (name, value): &(String, String)| {
            manifest
                .parameters
                .get_mut(name)
                .map(|values| values.get_mut().0 = vec![Word(value.clone())])
        };
        // Images depend on parameters, and their test templates add one.
        let unknown: Vec<_> =
            fixed.iter().filter(|pair| set(&mut manifest, pair).is_none()).collect();
        manifest.load_containers(&directory, &|error| error.in_file(path, &text))?;
        for pair in unknown {
            set(&mut manifest, pair).ok_or_else(|| {
                format!("--set: {} has no parameter `{}`", path.display(), pair.0)
            })?;
        }
        Ok(Self { manifest, path: path.into(), text, directory, python: Python::default() })
    }

    fn locate(&self, error: ConfigError) -> ConfigError {
        error.in_file(&self.path, &self.text)
    }

    fn resolve(&self, settings: &Settings) -> Result<(Config, Option<Operations>), ConfigError> {
        let resolved = resolve::config(&self.manifest, &self.directory, settings, &self.python);
        resolved.map_err(|error| self.locate(error))
    }

    /// The result for the first values. Each other value is checked too, and machines see the
    /// directories that it needs.
    fn resolve_all(&self) -> Result<(Config, Option<Operations>), ConfigError> {
        let (mut first, operations) = self.resolve(&Settings::new())?;
        let mut shared: BTreeSet<String> = first.host.shared.drain(..).collect();
        for (name, values) in &self.manifest.parameters {
            for value in values.get_ref().0.iter().skip(1) {
                let other = self.resolve(&[(name.clone(), value.0.clone())].into())?;
                let [own, usual] = [&other.0, &first].map(|it| format!("{:?}", it.store));
                if other.1 != operations || own != usual {
                    let rule =
                        "the model, the operations and the templates must be equal for all seeds";
                    let hint = "give this parameter one value, and use `--set`";
                    return Err(self.locate(ConfigError::new(rule).hint(hint).at(values.span())));
                }
                shared.extend(other.0.host.shared);
            }
        }
        first.host.shared = shared.into_iter().collect();
        Ok((first, operations))
    }
}
