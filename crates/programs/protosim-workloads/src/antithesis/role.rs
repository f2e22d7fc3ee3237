//! The kinds of commands in an Antithesis test template.
//!
//! A template is a directory of executables, and Antithesis takes the rule for each from the prefix
//! of its name. A file without such a prefix never runs. A *driver* is a command that generates
//! load.

/// When a command may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TestRole {
    /// Prepares the system, before all others and without faults.
    First,
    /// Runs many times, and several at once.
    Parallel,
    /// Runs many times, but never beside another driver.
    Serial,
    /// Is the only driver of a run.
    Singleton,
    /// Runs beside any driver.
    Anytime,
    /// Runs without faults, after all others were killed.
    Eventually,
    /// Runs without faults, after all others have finished.
    Finally,
}

impl TestRole {
    /// The role that the prefix of a file name stands for.
    pub(super) fn of(file_name: &str) -> Option<Self> {
        let prefixes = [
            ("first_", Self::First),
            ("parallel_driver_", Self::Parallel),
            ("serial_driver_", Self::Serial),
            ("singleton_driver_", Self::Singleton),
            ("anytime_", Self::Anytime),
            ("eventually_", Self::Eventually),
            ("finally_", Self::Finally),
        ];
        prefixes.into_iter().find(|(prefix, _)| file_name.starts_with(prefix)).map(|(_, role)| role)
    }
}
