//! A replica or a client keeps the promises of its interface, such as to refuse invalid inputs.
//!
//! Only the process that calls it can see that. The monitor collects the finding after each step.

use protosim_engine::engine::Time;

use super::{Finding, FindingKind};

/// How many characters of a line of evidence are shown. A message may have thousands of bytes.
const LINE_MAX: usize = 400;

/// A broken promise of the interface.
#[derive(Debug)]
pub struct Breach {
    what: &'static str,
    evidence: String,
}

impl Breach {
    /// Checks one promise.
    ///
    /// # Errors
    ///
    /// Unless it `holds`. `what` says what the node has done then, without naming the node.
    pub fn unless(
        holds: bool,
        what: &'static str,
        evidence: impl FnOnce() -> String,
    ) -> Result<(), Self> {
        if holds { Ok(()) } else { Err(Self { what, evidence: evidence() }) }
    }

    /// The finding, if this is a breach by the node with this name.
    #[must_use]
    pub fn finding(&self, name: &str, at: Time) -> Finding {
        let Self { what, evidence } = self;
        let (kind, place) = (FindingKind::Safety, (*what).to_owned());
        let shorten = |line: &str| match line.char_indices().nth(LINE_MAX) {
            Some((end, _)) => format!("\n{}…", &line[..end]),
            None => format!("\n{line}"),
        };
        let evidence: String = evidence.lines().map(shorten).collect();
        let message = format!("{name} {what}.\n{evidence}");
        Finding { kind, property: "api-contract", test: None, place, message: message.into(), at }
    }
}
