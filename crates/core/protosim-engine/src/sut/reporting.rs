//! The parts of a report that differ between systems. All of them have defaults.
//!
//! The harness writes the same reports for every system, and asks here for the wording. The
//! *explanation* of a finding is the short list of steps that led to it.

use std::collections::BTreeSet;

use super::SystemUnderTest;
use crate::format::{count, counted};
use crate::run::{Costs, Finding, HostChanges, Outcome};
use crate::scenario::Scenario;

/// Presents the outcome of a run to the user.
#[expect(unused_variables, reason = "the defaults ignore their arguments")]
pub trait Reporting: SystemUnderTest {
    /// How explanations present the steps of a node.
    const EXPLANATION_STYLE: ExplanationStyle = ExplanationStyle::DEFAULT;

    /// The system's own options of `replay` that a failure report recommends.
    const REPLAY_OPTIONS: &'static [ReplayOption] = &[];

    /// The first lines in the report of a run that has passed, as labels and values: what has run,
    /// and what was checked.
    fn overview(service: &Self::Service, outcome: &Outcome) -> Vec<(&'static str, String)> {
        let replicas = counted(outcome.replicas.into(), "replica");
        vec![
            ("cluster", format!("{replicas}, {}", counted(outcome.clients.into(), "client"))),
            ("requests", format!("{} answered, history linearizable", count(outcome.requests))),
        ]
    }

    /// What the runs so far have depended on apart from their scenarios and this program, as names
    /// and values. A failure stores it, and a replay says what has changed.
    ///
    /// Tabs divide a value into fields. Only the fields that both values have are compared.
    fn environment(service: &Self::Service) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Looks for changes among the host's files that the runs so far have depended on.
    fn check_host(service: &Self::Service) {}

    /// The changes that [`Self::check_host`] or a run has found.
    fn host_changes(service: &Self::Service) -> HostChanges {
        HostChanges::default()
    }

    /// What the runs so far have cost, if the system measures that.
    fn costs(service: &Self::Service) -> Costs {
        Costs::default()
    }

    /// Adds work outside of its runs to [`Self::costs`], if the system measures those.
    fn add_costs(service: &Self::Service, costs: &Costs) {}

    /// A string of a finding for people, with names in the place of identities.
    fn readable(text: &str, servers: u8) -> String {
        text.to_owned()
    }

    /// Further lines for the report of a test, such as the text of replies that the finding
    /// mentions by checksum.
    fn glossary(service: &Self::Service, scenario: &Scenario<Self>, finding: &Finding) -> String {
        String::new()
    }

    /// Words for the failing operations. A report highlights the messages and events that contain
    /// one of them.
    fn words_for(finding: &Finding, message: &str) -> Vec<String> {
        Vec::new()
    }

    /// The operations that a finding mentions.
    fn operations_in(finding: &Finding, message: &str) -> BTreeSet<u64> {
        BTreeSet::new()
    }
}

/// How the explanation of a failure presents steps. Each phrase follows the name of a node.
#[derive(Clone, Copy, Debug)]
pub struct ExplanationStyle {
    /// The phrase for a step that a deadline triggers.
    pub deadline: &'static str,
    /// The phrase for a step that a command of the driver triggers.
    pub command: &'static str,
    /// The remark on a step that does nothing. `None` if nodes may handle an input in later steps,
    /// so that such a step means nothing.
    pub no_effect: Option<&'static str>,
    /// Message kinds whose names say too little to replace the text of a message.
    pub opaque_kinds: &'static [&'static str],
    /// How many steps to show of a request that a crash has interrupted.
    pub interrupted_steps: usize,
}

impl ExplanationStyle {
    /// Suits nodes that handle each input in one step, and show their state.
    pub const DEFAULT: Self = Self {
        deadline: "reaches a deadline",
        command: "gets work",
        no_effect: Some("no visible effect"),
        opaque_kinds: &[],
        interrupted_steps: 0,
    };
}

/// An option of `replay`.
#[derive(Clone, Copy, Debug)]
pub struct ReplayOption {
    /// The key of the option's command in a record, such as `logs`.
    pub label: &'static str,
    /// The option and its value, such as `--logs -`.
    pub arguments: &'static str,
    /// What the user gets, after the word "to".
    pub purpose: &'static str,
}
