//! The limits of an image. `docs/reference/limits.md` lists them for users.

use crate::Result;

/// An amount that an image must not exceed.
pub(super) struct Limit {
    subject: &'static str,
    max: u64,
    /// The name of the unit in messages, and its size.
    unit: (&'static str, u64),
}

const COUNT: (&str, u64) = ("", 1);

pub(super) const DOCUMENT_BYTES: Limit =
    Limit { subject: "a manifest or a configuration", max: 16, unit: (" MiB", 1 << 20) };
pub(super) const INDEX_DEPTH: Limit =
    Limit { subject: "the nesting of indexes", max: 16, unit: COUNT };
/// Docker's own limit is about 125.
pub(super) const LAYERS: Limit = Limit { subject: "the number of layers", max: 1000, unit: COUNT };
pub(super) const LAYER_BYTES: Limit =
    Limit { subject: "the size of the files", max: 128, unit: (" GiB", 1 << 30) };
pub(super) const FILES: Limit =
    Limit { subject: "the number of files", max: 5_000_000, unit: COUNT };
/// This is also the limit of Linux.
pub(super) const PATH_BYTES: Limit =
    Limit { subject: "the length of a path", max: 4096, unit: (" bytes", 1) };

impl Limit {
    pub(super) const fn max(&self) -> u64 {
        self.max * self.unit.1
    }

    pub(super) fn check(&self, amount: impl TryInto<u64>) -> Result<()> {
        if amount.try_into().is_ok_and(|amount| amount <= self.max()) {
            return Ok(());
        }
        let Self { subject, max, unit: (unit, _) } = self;
        let error = crate::Diagnostic::new(format!("{subject} exceeds the limit of {max}{unit}"));
        Err(error.hint("use a smaller image"))
    }
}
