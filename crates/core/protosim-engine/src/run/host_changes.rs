//! Changes of the real computer's files during a command, such as a rebuild or an installation.

/// How many paths a sentence names.
const NAMED_MAX: usize = 5;

/// The changes among the files that runs have looked at. Only real programs have any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostChanges {
    /// The paths whose changes may have reached a run. With any, no later run has a verdict.
    pub exposed: Vec<String>,
    /// The paths that the runs of this process still see as they were.
    pub hidden: Vec<String>,
    /// Grows if a new process might have seen other files between two checks, even briefly.
    pub count: u64,
    /// Whether a file has been written since it was first looked at, as a growing log is.
    pub has_newer_file: bool,
}

impl HostChanges {
    /// Why runs no longer have a verdict, if that is so.
    #[must_use]
    pub fn stop_reason(&self) -> Option<String> {
        Some(Self::sentence(&self.exposed)? + " during this command")
    }

    /// Says that these paths have changed. `None` if there are none.
    #[must_use]
    pub fn sentence(paths: &[String]) -> Option<String> {
        if paths.is_empty() {
            return None;
        }
        let (named, others) = paths.split_at(paths.len().min(NAMED_MAX));
        let mut text = named.join(", ");
        if !others.is_empty() {
            text += &format!(" and {} more", others.len());
        }
        Some(text + " changed on the host")
    }
}
