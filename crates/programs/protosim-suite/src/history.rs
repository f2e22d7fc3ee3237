//! Remembers how far each test has been searched, so that the next search repeats no schedule.
//!
//! Each test command has one small file, which CI can cache. It only decides the order of the work,
//! so a file that is missing or damaged costs nothing but time.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use protosim_cluster::suite::TestProfile;
use protosim_engine::system::System;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::changes::Changes;
use crate::queue::{Entry, Priority};
use protosim_harness::search::artefacts;

#[derive(Debug, Serialize, Deserialize)]
struct Record {
    /// The schedule to continue with. After a failure, it is the failing one.
    next: u64,
    /// The schedule that follows the directed ones, if those are being repeated.
    #[serde(default)]
    first_random: u64,
    has_failed: bool,
    /// The hash of the test's file, and of the changed code that it seems to test.
    source: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct TestHistory {
    path: PathBuf,
    /// By the names of the tests. That of the whole suite is empty.
    records: BTreeMap<String, Record>,
    changes: Changes,
    /// What [`Record::source`] was for each test at the start of the search.
    sources: BTreeMap<String, Option<u64>>,
}

impl TestHistory {
    pub(crate) fn load(system: &System, changes: Changes) -> Self {
        let command = xxh3_64(system.tested_command.as_deref().unwrap_or_default().as_bytes());
        let path = artefacts::root(system).join(format!("history/{command:016x}.json"));
        let mut history =
            Self { path, records: BTreeMap::new(), changes, sources: BTreeMap::new() };
        history.read();
        history
    }

    fn read(&mut self) {
        let bytes = fs::read(&self.path).unwrap_or_default();
        self.records = serde_json::from_slice(&bytes).unwrap_or_default();
    }

    /// Where the search of a test goes on.
    pub(crate) fn entry(&mut self, name: Option<String>, profile: TestProfile) -> Entry {
        let key = name.as_deref().unwrap_or_default();
        let source = self.changes.source_of(key, profile.file.as_deref());
        self.sources.insert(key.to_owned(), source.hash);
        let record = self.records.get(key);
        // Schedule 0 is calm, like the run that it has just had.
        let next = record.map_or(1, |record| (record.next % TestProfile::SEEDS).max(1));
        let is_new_code = record.is_some_and(|record| record.source != source.hash);
        let priority = match record {
            Some(record) if record.has_failed => Priority::Suspect,
            Some(_) if !is_new_code => Priority::Normal,
            _ if source.is_changed || is_new_code && !source.is_compiled => Priority::Changed,
            _ => Priority::New,
        };
        let mut entry = Entry::new(name, profile, priority, next);
        entry.first_random = record.map_or(0, |record| record.first_random);
        if is_new_code && priority != Priority::Suspect {
            entry.repeat_directed();
        }
        entry
    }

    pub(crate) fn save(&mut self, entries: &[Entry]) -> io::Result<()> {
        // Another slice may have saved its own tests meanwhile.
        self.read();
        for entry in entries.iter().filter(|entry| entry.has_begun()) {
            let name = entry.name.clone().unwrap_or_default();
            let record = Record {
                next: entry.failure.unwrap_or(entry.next),
                first_random: entry.first_random,
                has_failed: entry.failure.is_some(),
                source: self.sources[&name],
            };
            self.records.insert(name, record);
        }
        protosim_files::write(&self.path, &serde_json::to_vec_pretty(&self.records)?)
    }
}
