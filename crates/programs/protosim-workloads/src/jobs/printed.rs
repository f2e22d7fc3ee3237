//! The lines with which workers report their jobs: `done ID`, and `abandoned ID`.
//!
//! The simulator sees every line, so a test without the key `done` needs no table and no mock.

use std::collections::BTreeSet;

use protosim_engine::engine::Time;

use super::id::JobId;

#[derive(Clone, Debug, Default)]
pub(super) struct Printed {
    /// Each time that a job was done, in order.
    pub(super) done: Vec<(Time, JobId)>,
    /// The jobs that the queue has given up on purpose.
    pub(super) abandoned: BTreeSet<JobId>,
}

impl Printed {
    /// Takes a line of a server. A logger may have put a prefix before its words.
    pub(super) fn read(&mut self, at: Time, line: &str) {
        let mut words = line.split_whitespace().rev();
        let Some(job) = words.next().and_then(JobId::parse) else { return };
        match words.next() {
            Some("done") => self.done.push((at, job)),
            Some("abandoned") => drop(self.abandoned.insert(job)),
            Some(_) | None => {}
        }
    }

    /// When this job was done.
    pub(super) fn times_of(&self, job: JobId) -> impl Iterator<Item = Time> {
        self.done.iter().filter(move |(_, other)| *other == job).map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_must_end_with_the_word_and_the_id() {
        let mut printed = Printed::default();
        for line in ["done 7700001", "[INFO] done 7700002", "undone 7700003", "done 7700004 of 9"] {
            printed.read(Time::ZERO, line);
        }
        let jobs = Vec::from_iter(printed.done.iter().map(|(_, job)| job.to_string()));
        assert_eq!(jobs, ["7700001", "7700002"]);
    }
}
