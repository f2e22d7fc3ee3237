//! Keeps the survey, the calm run and the spin loops of a test in the user's cache directory.
//!
//! Each test has one file for each. An entry names the hashes of the files on which it depends, so
//! one that is outdated or damaged only costs time.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use protosim_containers::cache;
use protosim_engine::run::Verdict;
use protosim_linux::{CodeLocation, Options, Sharing, Site, Survey};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tracing::debug;
use xxhash_rust::xxh3::xxh3_128;

use crate::calm_run::CalmRun;
use crate::cluster::Cluster;
use crate::config::{Config, Flags};
use crate::scenario::SpinLoop;
use crate::suite::Selection;

#[derive(Clone, Copy, Debug)]
enum Entry<'a> {
    CalmRun,
    SpinLoops,
    Survey(Scope<'a>),
}

/// What a survey runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope<'a> {
    /// One test of a suite, or else the whole workload.
    pub(crate) test: Option<&'a Selection>,
    pub(crate) runs_max: u64,
}

/// The result of a survey or a calm run, with all that it depends on.
#[derive(Serialize, Deserialize)]
struct StoredStudy<T> {
    /// The hash of all of the study's inputs other than `files`.
    inputs: String,
    /// The manifest of the host's files.
    files: BTreeMap<String, String>,
    result: T,
}

#[derive(Serialize, Deserialize)]
struct StoredSurvey {
    sites: Vec<StoredSite>,
    has_python: bool,
    has_long_sleeps: bool,
    clock_readings: Vec<u64>,
    timeouts: Vec<u64>,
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
    synchronizes: bool,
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
    read(config, Entry::SpinLoops).unwrap_or_default()
}

pub(crate) fn save_spin_loops(config: &Config, loops: &[SpinLoop]) {
    write(config, Entry::SpinLoops, &loops);
}

/// The result that a survey would have, if an earlier command has made it with the same inputs.
pub(crate) fn survey(cluster: &Cluster, scope: Scope<'_>) -> Option<Survey> {
    let StoredSurvey { sites, has_python, has_long_sleeps, clock_readings, timeouts } =
        read_study(cluster, Entry::Survey(scope))?;
    let sites = sites.into_iter().map(|StoredSite(site)| site).collect();
    Some(Survey {
        sites,
        unmatched: Vec::new(),
        has_python,
        has_long_sleeps,
        clock_readings,
        timeouts,
    })
}

pub(crate) fn save_survey(cluster: &Cluster, scope: Scope<'_>, survey: &Survey) {
    let Survey { sites, unmatched, has_python, has_long_sleeps, clock_readings, timeouts } =
        survey.clone();
    if unmatched.is_empty() {
        let sites = sites.into_iter().map(StoredSite).collect();
        let stored = StoredSurvey { sites, has_python, has_long_sleeps, clock_readings, timeouts };
        write_study(cluster, Entry::Survey(scope), stored);
    }
}

/// The cached result of the calm run, if an earlier command made that run with the same inputs.
pub(crate) fn calm_run(cluster: &Cluster) -> Option<CalmRun> {
    let (mut calm, has_passed): (CalmRun, bool) = read_study(cluster, Entry::CalmRun)?;
    if has_passed {
        calm.verdict = Verdict::Pass;
    }
    Some(calm)
}

pub(crate) fn save_calm_run(cluster: &Cluster, calm: &CalmRun) {
    // Experiments need the processes of their run, and recorded traffic may have secrets.
    let config = &cluster.config;
    let has_secret = config.command.is_some() || config.has_transient_secret(&config.flags);
    if cluster.experiments().is_some() || has_secret {
        return;
    }
    let has_passed = calm.verdict == Verdict::Pass;
    let has_stopped_as_planned = calm.verdict == CalmRun::default().verdict;
    if has_passed || has_stopped_as_planned {
        write_study(cluster, Entry::CalmRun, (calm, has_passed));
    }
}

fn read_study<T: DeserializeOwned>(cluster: &Cluster, entry: Entry<'_>) -> Option<T> {
    let stored: StoredStudy<T> = read(&cluster.config, entry)?;
    if stored.inputs != study_inputs(cluster)? {
        debug!(?entry, "the cached entry belongs to other settings");
        return None;
    }
    if !cluster.host_view.matches(&stored.files) {
        debug!(?entry, "a file has changed since the cached entry");
        return None;
    }
    Some(stored.result)
}

fn write_study(cluster: &Cluster, entry: Entry<'_>, result: impl Serialize) {
    let Some(inputs) = study_inputs(cluster) else { return };
    let files = cluster.host_view.manifest();
    cluster.host_view.check();
    if files.keys().any(|path| reveals_secret(&cluster.config, Path::new(path))) {
        debug!(?entry, "nothing is cached: a program has used the value of a variable as a path");
    } else if cluster.host_changes().exposed.is_empty() {
        write(&cluster.config, entry, &StoredStudy { inputs, files, result });
    }
}

/// The names of files that exist are on the disk already.
fn reveals_secret(config: &Config, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut redacted = name.to_string();
    config.redact(&mut redacted);
    redacted != name && !path.exists()
}

/// `None` if a study must not be cached.
fn study_inputs(cluster: &Cluster) -> Option<String> {
    let Cluster { config, workloads, .. } = cluster;
    // The runs of a study count towards the coverage.
    if !config.flags.caches_surveys || config.flags.coverage.is_some() {
        return None;
    }
    // The CPU can change only with a reboot. This is also a salt that no copy of the cache has, so
    // the hash does not give a weak password in a variable away.
    let computer = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let executable = fs::metadata("/proc/self/exe").ok()?;
    let simulator = (executable.len(), executable.modified().ok()?);
    Some(hash(&format!("{computer} {simulator:?} {} {workloads:?}", study_settings(config))))
}

/// The configuration without the number of jobs and the limit on files that follows from it. Only
/// complete studies are cached, and neither setting changes those.
fn study_settings(config: &Config) -> String {
    let Config {
        remedies,
        machines,
        names,
        load,
        dns,
        timeout,
        recovery,
        date,
        faults,
        health,
        host,
        flags,
        sources,
        command,
        services,
        secrets,
    } = config;
    let host = Options { files_limit: 0, ..host.clone() };
    let flags = Flags { jobs: 0, ..flags.clone() };
    let cluster = (remedies, machines, names, load, dns, timeout, recovery, date, faults, health);
    format!("{cluster:?} {:?}", (host, flags, sources, command, services, secrets))
}

fn hash(text: &str) -> String {
    format!("{:032x}", xxh3_128(text.as_bytes()))
}

/// `None` if this command uses no cache.
fn path(config: &Config, entry: Entry<'_>) -> Option<PathBuf> {
    if !config.flags.caches_surveys {
        return None;
    }
    let machines = Vec::from_iter(config.machines.iter().map(|machine| &machine.name));
    let test = (&config.host.shared, &config.command, &config.flags.parameters, machines);
    let (section, name) = match entry {
        Entry::CalmRun => ("calm-runs", format!("{test:?}")),
        Entry::SpinLoops => ("spin-loops", format!("{test:?}")),
        Entry::Survey(scope) => ("surveys", format!("{test:?} {scope:?}")),
    };
    Some(cache::open().ok()?.join(section).join(hash(&name)))
}

fn read<T: DeserializeOwned>(config: &Config, entry: Entry<'_>) -> Option<T> {
    let path = path(config, entry)?;
    let value = serde_json::from_slice(&fs::read(&path).ok()?).ok()?;
    cache::mark_used(&path);
    Some(value)
}

fn write(config: &Config, entry: Entry<'_>, value: &impl Serialize) {
    let Some(path) = path(config, entry) else { return };
    let bytes = serde_json::to_vec(value).expect("it is plain data");
    if let Err(error) = protosim_files::write(&path, &bytes) {
        debug!(?path, %error, "cannot write to the cache");
    }
}
