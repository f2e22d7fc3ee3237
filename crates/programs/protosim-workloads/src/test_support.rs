//! Loads the text of a `protosim.toml` with all workloads, for unit tests.

use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::Flags;
use tempfile::TempDir;

/// The cluster that `text` describes and the directory of its file, or else the error.
pub(crate) fn load(text: &str) -> Result<(Arc<Cluster>, TempDir), String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("protosim.toml");
    std::fs::write(&path, text).unwrap();
    match protosim_config::load(&path, crate::REGISTRY, Flags::default()) {
        Ok(cluster) => Ok((cluster, directory)),
        Err(error) => Err(error.to_string().replace(path.to_str().unwrap(), "protosim.toml")),
    }
}

/// Quotes each of the `mistakes`, followed by the error of a file that has it after `prefix`.
pub(crate) fn config_errors(prefix: &str, mistakes: &[&str]) -> String {
    let entry = |mistake: &&str| {
        let error = load(&format!("{prefix}\n{mistake}\n")).expect_err(mistake);
        format!("> {}\n{}", mistake.replace('\n', "\n> "), error.trim_end())
    };
    Vec::from_iter(mistakes.iter().map(entry)).join("\n\n")
}
