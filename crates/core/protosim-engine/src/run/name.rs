//! Names of properties and coverage marks. Most are constants, and the others are interned.
//!
//! Outcomes hold them as `&'static str`, so that a run need not allocate them. A name that comes
//! from a program's output or from a file of results is leaked once to get that type.

#![expect(clippy::disallowed_types, reason = "all threads share the names")]

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer};

/// A name. With this alias, `serde` does not borrow it from the file.
pub type Name = &'static str;

/// A name that was read from a file.
pub(super) struct Interned(pub(super) Name);

impl<'de> Deserialize<'de> for Interned {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        name(from).map(Self)
    }
}

pub(super) fn name<'de, D: Deserializer<'de>>(from: D) -> Result<Name, D::Error> {
    Ok(intern(&String::deserialize(from)?))
}

/// A name that is only known at run time. Each one stays in memory once.
#[must_use]
pub fn intern(name: &str) -> Name {
    static NAMES: Mutex<BTreeSet<Name>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = names.get(name) {
        return known;
    }
    let name: Name = name.to_owned().leak();
    names.insert(name);
    name
}
