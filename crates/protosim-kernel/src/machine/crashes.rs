//! The methods for a systematic search of crashes: listing the outcomes of a power loss, and
//! examining the files that each one leaves.

use super::Machine;
use crate::event::Job;
use crate::fs::{Contents, CrashState, Difference, Footprint, comparison, crash_states};

impl Machine {
    /// The outcomes of a power loss at this moment that are worth trying, if only the files that
    /// are `at_risk` can lose contents. The first one loses nothing.
    ///
    /// Writes through a mapping count once a sync has begun, or once the file is closed.
    #[must_use]
    pub fn crash_states(&self, at_risk: &dyn Fn(&str) -> bool) -> Vec<CrashState> {
        crash_states::list(&self.kernel.fs, at_risk)
    }

    /// The paths whose contents differ from those of an `earlier` fork. Skipping a directory skips
    /// all below it.
    ///
    /// This looks up names on both machines, which changes their later inode numbers.
    pub fn differences(
        &mut self,
        earlier: &mut Self,
        is_skipped: &dyn Fn(&str) -> bool,
    ) -> Vec<Difference> {
        comparison::compare(
            (&mut earlier.kernel, &mut *earlier.platform),
            (&mut self.kernel, &mut *self.platform),
            is_skipped,
        )
    }

    /// Passes the absolute path, the contents and the permissions of `path` and all below it to
    /// `visit`, parents first. This includes the unchanged files of an overlay.
    pub fn read_tree(&mut self, path: &str, visit: &mut dyn FnMut(&str, &Contents, u32)) {
        comparison::read_tree((&mut self.kernel, &mut *self.platform), path, visit);
    }

    /// Starts to record which pages of the existing files programs use.
    pub fn begin_footprint(&mut self) {
        self.kernel.fs.begin_footprint();
    }

    /// Ends that recording.
    pub fn end_footprint(&mut self) -> Footprint {
        self.kernel.fs.end_footprint()
    }

    /// Assigns further process IDs as if at least `count` processes had been created.
    pub fn skip_process_ids(&mut self, count: u32) {
        self.kernel.tasks.skip_ids(count);
    }

    /// Whether any process of a job is left.
    #[must_use]
    pub fn is_running(&self, job: Job) -> bool {
        !self.kernel.tasks.of_job(job).is_empty()
    }

    /// Whether a job has tried to read its standard input.
    #[must_use]
    pub fn has_read_input(&self, job: Job) -> bool {
        self.kernel.consoles.has_read_input(job)
    }
}
