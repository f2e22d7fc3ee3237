//! The durable state of a server, in two areas that are written in turns. A crash damages at most
//! one of them.

use protosim::{Output, Protocol, Request, Token};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::store::Operation;

#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    pub term: u64,
    /// A new leader appends an entry without a request.
    pub request: Option<(Request, Operation)>,
}

/// The durable state of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    pub term: u64,
    pub vote: Option<u8>,
    pub log: Vec<Entry>,
}

/// The state, numbered by version. The newer version counts after a crash.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Record {
    version: u64,
    state: State,
}

/// Writes one version at a time.
#[derive(Debug, Default)]
pub struct Disk {
    newest: Record,
    writing: Option<Versioned>,
    durable: Versioned,
    /// The area of the durable version, 0 or 1. Not every version is written.
    area: u64,
}

/// A version, and the length of its log.
#[derive(Clone, Copy, Debug, Default)]
struct Versioned {
    version: u64,
    entries: usize,
}

const AREA: u32 = 64 * 1024;

/// Reads both areas.
pub fn read<P: Protocol>(out: &mut Output<'_, '_, P>) {
    out.read(Token(0), 0, 2 * AREA);
}

impl Disk {
    /// Takes the newest intact state from both areas.
    pub fn recover(&mut self, bytes: &[u8]) -> State {
        let areas = (0..).zip(bytes.chunks(AREA as usize));
        let records = areas.filter_map(|(area, bytes)| Some((area, decode(bytes)?)));
        (self.area, self.newest) = records.max_by_key(|(_, it)| it.version).unwrap_or_default();
        self.durable = self.newest.versioned();
        self.newest.state.clone()
    }

    /// Starts to write `state` if it is new. Returns its version.
    pub fn save<P: Protocol>(&mut self, state: &State, out: &mut Output<'_, '_, P>) -> u64 {
        if self.newest.state != *state {
            self.newest = Record { version: self.newest.version + 1, state: state.clone() };
        }
        let version = self.newest.version;
        if self.writing.is_none() && self.durable.version < version {
            self.writing = Some(self.newest.versioned());
            out.write(Token(version), (1 - self.area) * u64::from(AREA), &encode(&self.newest));
        }
        version
    }

    /// Ends a write. A write that failed is repeated by the next [`Self::save`].
    pub fn written(&mut self, is_durable: bool) {
        if let Some(written) = self.writing.take()
            && is_durable
        {
            (self.durable, self.area) = (written, 1 - self.area);
        }
    }

    pub fn durable_version(&self) -> u64 {
        self.durable.version
    }

    /// The number of durable entries.
    pub fn durable_entries(&self) -> usize {
        self.durable.entries.min(self.newest.state.log.len())
    }
}

impl Record {
    fn versioned(&self) -> Versioned {
        Versioned { version: self.version, entries: self.state.log.len() }
    }
}

fn encode(record: &Record) -> Vec<u8> {
    let body = serde_json::to_vec(record).expect("a record has no maps");
    assert!(body.len() <= AREA as usize - 16, "the log is full");
    let mut bytes = xxh3_64(&body).to_le_bytes().to_vec();
    bytes.extend((body.len() as u64).to_le_bytes());
    bytes.extend(body);
    bytes
}

fn decode(area: &[u8]) -> Option<Record> {
    let (checksum, rest) = area.split_first_chunk()?;
    let (size, rest) = rest.split_first_chunk()?;
    let body = rest.get(..usize::try_from(u64::from_le_bytes(*size)).ok()?)?;
    let is_intact = xxh3_64(body) == u64::from_le_bytes(*checksum);
    if is_intact { serde_json::from_slice(body).ok() } else { None }
}
