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

use crate::queue::{Entry, Priority};
use protosim_harness::scenario::file::write_atomically;
use protosim_harness::search::artefacts;

#[derive(Debug, Serialize, Deserialize)]
struct Record {
    /// The schedule to continue with. After a failure, it is the failing one.
    next: u64,
    has_failed: bool,
    /// The hash of the test's file.
    source: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct TestHistory {
    path: PathBuf,
    /// By the names of the tests. That of the whole suite is empty.
    records: BTreeMap<String, Record>,
    /// The hash of each file at the start of the search.
    sources: BTreeMap<String, Option<u64>>,
}

impl TestHistory {
    pub(crate) fn load(system: &System) -> Self {
        let command = xxh3_64(system.tested_command.as_deref().unwrap_or_default().as_bytes());
        let path = artefacts::root(system).join(format!("history/{command:016x}.json"));
        let mut history = Self { path, records: BTreeMap::new(), sources: BTreeMap::new() };
        history.read();
        history
    }

    fn read(&mut self) {
        let bytes = fs::read(&self.path).unwrap_or_default();
        self.records = serde_json::from_slice(&bytes).unwrap_or_default();
    }

    fn source(&mut self, profile: &TestProfile) -> Option<u64> {
        let hash = |path: &String| fs::read(path).ok().map(|bytes| xxh3_64(&bytes));
        *self.sources.entry(profile.file.clone()?).or_insert_with_key(hash)
    }

    /// Where the search of a test goes on.
    pub(crate) fn entry(&mut self, name: Option<String>, profile: TestProfile) -> Entry {
        let source = self.source(&profile);
        let Some(record) = self.records.get(name.as_deref().unwrap_or_default()) else {
            // Schedule 0 is calm, like the run that it has just had.
            return Entry::new(name, profile, Priority::Changed, 1);
        };
        let priority = if record.has_failed {
            Priority::Suspect
        } else if record.source != source {
            Priority::Changed
        } else {
            Priority::Normal
        };
        Entry::new(name, profile, priority, (record.next % TestProfile::SEEDS).max(1))
    }

    pub(crate) fn save(&mut self, entries: &[Entry]) -> io::Result<()> {
        // Another slice may have saved its own tests meanwhile.
        self.read();
        for entry in entries.iter().filter(|entry| entry.has_begun()) {
            let record = Record {
                next: entry.failure.unwrap_or(entry.next),
                has_failed: entry.failure.is_some(),
                source: self.source(&entry.profile),
            };
            self.records.insert(entry.name.clone().unwrap_or_default(), record);
        }
        write_atomically(&self.path, &serde_json::to_vec_pretty(&self.records)?)
    }
}
