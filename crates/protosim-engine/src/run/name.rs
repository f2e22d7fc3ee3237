//! Names of properties and coverage marks in files. In the code they are constants.

use serde::{Deserialize, Deserializer};

/// A name. With this alias, `serde` does not borrow it from the file.
pub type Name = &'static str;

/// A name that was read from a file.
pub(super) struct Read(pub(super) Name);

impl<'de> Deserialize<'de> for Read {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        name(from).map(Self)
    }
}

/// Reads a name, which stays in memory until the process ends. Only commands that join a few files
/// read names.
pub(super) fn name<'de, D: Deserializer<'de>>(from: D) -> Result<Name, D::Error> {
    Ok(String::deserialize(from)?.leak())
}
