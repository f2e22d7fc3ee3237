//! The methods for a systematic search of crashes: listing the outcomes of a power loss, and
//! examining the files that each one leaves.

use super::Machine;
use crate::event::Job;
use crate::fs::{
    Contents, CrashState, Difference, Footprint, Lookups, comparison, crash_states, graft, lookups,
};

impl Machine {
    /// Switches two further kinds of crash points on or off. One follows each write to standard
    /// output that ends a line. The other follows each turn in which a thread has changed a mapped
    /// file, and has `mmap` as its syscall.
    pub const fn set_extra_crash_points(&mut self, is_on: bool) {
        self.kernel.fs.disk.has_extra_crash_points = is_on;
    }

    /// The outcomes of a power loss at this moment that are worth trying, if only the files that
    /// are `at_risk` can lose contents. The first one loses nothing.
    ///
    /// Writes through a mapping count once a sync has begun, or once the file is closed.
    #[must_use]
    pub fn crash_states(&self, at_risk: &dyn Fn(&str) -> bool) -> Vec<CrashState> {
        crash_states::list(&self.kernel.fs, at_risk)
    }

    /// The paths whose contents differ from those of an `earlier` fork.
    ///
    /// This looks up names on both machines, which changes their later inode numbers.
    pub fn differences(&mut self, earlier: &mut Self) -> Vec<Difference> {
        comparison::compare(
            (&mut earlier.kernel, &mut *earlier.platform),
            (&mut self.kernel, &mut *self.platform),
        )
    }

    /// Passes the absolute path, the contents and the permissions of `path` and all below it to
    /// `visit`, parents first. This includes the unchanged files of an overlay.
    pub fn read_tree(&mut self, path: &str, visit: &mut dyn FnMut(&str, &Contents, u32)) {
        comparison::read_tree((&mut self.kernel, &mut *self.platform), path, visit);
    }

    /// Starts to record which names programs use, and which pages of the existing files.
    pub fn begin_footprint(&mut self) {
        self.kernel.fs.begin_footprint();
        lookups::begin(&mut self.kernel);
    }

    /// The names in that recording so far.
    pub fn lookups(&mut self) -> Lookups {
        lookups::so_far(&mut self.kernel)
    }

    /// Ends that recording.
    pub fn end_footprint(&mut self) -> (Footprint, Lookups) {
        (self.kernel.fs.end_footprint(), lookups::end(&mut self.kernel))
    }

    /// A fork in which the sorted `paths` have the contents that they have on `source`, a machine
    /// without processes. No program must have [looked them up](Self::lookups).
    ///
    /// Returns `None` if one of the files has hard links.
    pub fn fork_with_files(&mut self, source: &mut Self, paths: &[&str]) -> Option<Self> {
        let mut source = source.fork();
        let mut fork = self.fork();
        let is_complete = graft::graft(
            (&mut source.kernel, &mut *source.platform),
            (&mut fork.kernel, &mut *fork.platform),
            paths,
        );
        is_complete.then_some(fork)
    }

    /// Makes [`run`](Self::run) return when the machine has made this many [turns](Self::turns),
    /// before it serves the syscall that has ended the last one.
    pub const fn pause_at_turn(&mut self, turns: u64) {
        self.kernel.scheduler.last_turn = turns;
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
