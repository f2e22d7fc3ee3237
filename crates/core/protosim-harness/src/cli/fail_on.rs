//! `--fail-on`: which classes of findings fail a command, and which are only warnings.

use clap::{Args, ValueEnum};

/// The classes into which a command sorts its findings.
pub trait Class: ValueEnum + Copy + Eq + Send + Sync + 'static {
    /// The default of `--fail-on`, as names with commas between them.
    const FAILING: &'static str;
}

/// The classes of findings that fail a command.
#[derive(Clone, Debug, Args)]
pub struct FailOn<C: Class> {
    /// The classes of findings that fail the command. The others are only warnings.
    #[arg(long, value_name = "CLASSES", value_enum, value_delimiter = ',')]
    #[arg(default_value = C::FAILING)]
    fail_on: Vec<C>,
}

impl<C: Class> FailOn<C> {
    /// Whether a finding of `class` fails the command.
    #[must_use]
    pub fn includes(&self, class: C) -> bool {
        self.fail_on.contains(&class)
    }
}
