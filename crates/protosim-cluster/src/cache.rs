//! Keeps the survey and the spin loops of a test for later commands, in the user's cache directory.
//!
//! Each test has one file for each. An entry names the hashes of the files on which it depends, so
//! one that is outdated or damaged only costs time.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use protosim_containers::cache;
use protosim_harness::scenario::file::write_atomically;
use protosim_linux::{CodeLocation, Sharing, Site, Survey};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tracing::debug;
use xxhash_rust::xxh3::xxh3_128;

use crate::cluster::Cluster;
use crate::config::Config;
use crate::scenario::SpinLoop;

const SPIN_LOOPS: &str = "spin-loops";
const SURVEYS: &str = "surveys";

#[derive(Serialize, Deserialize)]
struct StoredSurvey {
    /// The hash of all its inputs other than `files`.
    inputs: String,
    /// The manifest of the host's files.
    files: BTreeMap<String, String>,
    sites: Vec<StoredSite>,
}

#[derive(Serialize, Deserialize)]
struct StoredSite(#[serde(with = "SiteDef")] Site);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Site")]
struct SiteDef {
    #[serde(serialize_with = "write_location", deserialize_with = "read_location")]
    location: CodeLocation,
    machines: Vec<u8>,
    #[serde(with = "SharingDef")]
    sharing: Sharing,
    is_own: bool,
    visits: u32,
    crowd: u32,
    threads: usize,
    variables: Vec<usize>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Sharing")]
enum SharingDef {
    Private,
    Possible,
    Interpreter,
    Intended,
    Observed,
}

fn write_location<S: Serializer>(location: &CodeLocation, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(location)
}

fn read_location<'a, D: Deserializer<'a>>(from: D) -> Result<CodeLocation, D::Error> {
    String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
}

/// The spin loops of earlier sweeps. The caller must compare their hashes.
pub(crate) fn spin_loops(config: &Config) -> Vec<SpinLoop> {
    read(config, SPIN_LOOPS).unwrap_or_default()
}

pub(crate) fn save_spin_loops(config: &Config, loops: &[SpinLoop]) {
    write(config, SPIN_LOOPS, &loops);
}

/// The result that a survey would have, if an earlier command has made it with the same inputs.
pub(crate) fn survey(cluster: &Cluster) -> Option<Survey> {
    let stored: StoredSurvey = read(&cluster.config, SURVEYS)?;
    if stored.inputs != survey_inputs(cluster)? {
        debug!("the cached survey belongs to other settings");
        return None;
    }
    if !cluster.host_view.matches(&stored.files) {
        debug!("a file has changed since the cached survey");
        return None;
    }
    let sites = stored.sites.into_iter().map(|StoredSite(site)| site).collect();
    Some(Survey { sites, unmatched: Vec::new() })
}

pub(crate) fn save_survey(cluster: &Cluster, survey: &Survey) {
    let Some(inputs) = survey_inputs(cluster) else { return };
    let files = cluster.host_view.manifest();
    cluster.host_view.check();
    if files.keys().any(|path| reveals_secret(&cluster.config, Path::new(path))) {
        debug!("the survey is not cached: a program has used the value of a variable as a path");
    } else if survey.unmatched.is_empty() && cluster.host_changes().exposed.is_empty() {
        let sites = survey.sites.iter().cloned().map(StoredSite).collect();
        write(&cluster.config, SURVEYS, &StoredSurvey { inputs, files, sites });
    }
}

/// The names of files that exist are on the disk already.
fn reveals_secret(config: &Config, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut redacted = name.to_string();
    config.redact(&mut redacted);
    redacted != name && !path.exists()
}

/// `None` if the survey must not be cached.
fn survey_inputs(cluster: &Cluster) -> Option<String> {
    let Cluster { config, workloads, .. } = cluster;
    // The runs of a survey count towards the coverage.
    if !config.flags.caches_surveys || config.flags.coverage.is_some() {
        return None;
    }
    // The CPU can change only with a reboot. This is also a salt that no copy of the cache has, so
    // the hash does not give a weak password in a variable away.
    let computer = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let executable = fs::metadata("/proc/self/exe").ok()?;
    let simulator = (executable.len(), executable.modified().ok()?);
    Some(hash(&format!("{computer} {simulator:?} {config:?} {workloads:?}")))
}

fn hash(text: &str) -> String {
    format!("{:032x}", xxh3_128(text.as_bytes()))
}

/// `None` if this command uses no cache.
fn path(config: &Config, section: &str) -> Option<PathBuf> {
    if !config.flags.caches_surveys {
        return None;
    }
    let machines = Vec::from_iter(config.machines.iter().map(|machine| &machine.name));
    let test = (&config.host.shared, &config.command, &config.flags.parameters, machines);
    Some(cache::open().ok()?.join(section).join(hash(&format!("{test:?}"))))
}

fn read<T: DeserializeOwned>(config: &Config, section: &str) -> Option<T> {
    let path = path(config, section)?;
    let value = serde_json::from_slice(&fs::read(&path).ok()?).ok()?;
    cache::mark_used(&path);
    Some(value)
}

fn write(config: &Config, section: &str, value: &impl Serialize) {
    let Some(path) = path(config, section) else { return };
    let bytes = serde_json::to_vec(value).expect("it is plain data");
    if let Err(error) = write_atomically(&path, &bytes) {
        debug!(?path, %error, "cannot write to the cache");
    }
}
