//! Continues the boot of a suite until it is just before one of its tests.
//!
//! The suite waits at a [`Gate`] before each test, and the boot tells it to skip all earlier ones. So
//! the runs of that test share the start of the runner, the loading of its file, and its fixtures.
//!
//! The way to a test leads past those before it. *Checkpoints* are forks from that way, which save
//! time and change no run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use protosim_engine::engine::Span;
use protosim_engine::run::Verdict;
use protosim_linux::coarse_time;

use super::boot::advance;
use super::monitor::World;
use super::run::fork_world;
use crate::scenario::Section;
use crate::workload::Gate;

/// Other threads go on while a suite waits at a gate, and so may its timeouts.
pub(super) const POLL_INTERVAL: Span = Span::from_us(500);

/// Each checkpoint may hold the memory of a test process.
const MAX_CHECKPOINTS: usize = 16;

/// A checkpoint must save this much real time.
const MIN_SAVING: Duration = Duration::from_millis(25);

#[derive(Debug)]
struct Checkpoint {
    world: World,
    /// The real time that it takes to get here from the previous one.
    saving: Duration,
}

/// The checkpoints of one worker. A *position* is the number of gates that a suite has passed.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    by_position: BTreeMap<usize, Checkpoint>,
    /// The positions of the tests that any boot has reached.
    tests: BTreeMap<String, usize>,
}

impl Checkpoints {
    /// A fork of the last checkpoint on the way to the start of a run, and its position.
    pub(super) fn restore(&mut self, section: &Section) -> Option<(World, usize)> {
        if section.boot {
            return None;
        }
        let target = match &section.test {
            Some(test) => {
                let named = self.tests.iter().filter(|(name, _)| is_named(test, name));
                named.map(|(_, position)| *position).min().unwrap_or(usize::MAX)
            }
            None => 0,
        };
        let (position, checkpoint) = self.by_position.range_mut(..=target).next_back()?;
        Some((fork_world(&mut checkpoint.world, "", &|_| {}), *position))
    }

    fn keep(&mut self, world: &mut World, position: usize, saving: Duration) {
        if self.by_position.contains_key(&position) {
            return;
        }
        if self.by_position.len() == MAX_CHECKPOINTS {
            self.drop_least_useful();
        }
        let world = fork_world(world, "", &|_| {});
        self.by_position.insert(position, Checkpoint { world, saving });
    }

    fn drop_least_useful(&mut self) {
        let savings = self.by_position.iter().map(|(position, kept)| (kept.saving, *position));
        let Some((saving, position)) = savings.min() else { return };
        self.by_position.remove(&position);
        if let Some((_, next)) = self.by_position.range_mut(position..).next() {
            next.saving += saving;
        }
    }
}

/// Takes a suite from the gate at `position` to the moment at which the test of the `section` is ready,
/// and its neighbor too.
pub(super) fn seek(
    world: &mut World,
    mut position: usize,
    section: &Section,
    mut checkpoints: Option<&mut Checkpoints>,
) -> Result<(), Verdict> {
    if let Some(checkpoints) = &mut checkpoints
        && position == 0
    {
        checkpoints.keep(world, 0, Duration::MAX);
    }
    let Some(test) = section.test.as_deref() else { return Ok(()) };
    let mut neighbor = section.neighbor.as_deref();
    let cluster = Arc::clone(&world.monitor().cluster);
    let config = &cluster.config;
    let suite = &cluster.workloads[0];
    let secrets = &config.secrets;

    let mut kept_at = coarse_time();
    let mut opened_at = world.now();
    loop {
        match suite.gate(world) {
            Some(Gate::Ready) => {
                let Some(neighbor) = neighbor.take() else { return Ok(()) };
                suite.add_neighbor(world, neighbor);
                opened_at = world.now();
            }
            Some(Gate::End) => {
                return Err(Verdict::Unknown(format!("the command does not run a test `{test}`")));
            }
            Some(Gate::Start) => {
                suite.open_gate(world, false);
                position += 1;
            }
            Some(Gate::Before(next)) => {
                // The scenario may come from a computer on which this name contains no secret.
                let unredacted = secrets.expand_name(&next);
                let is_selected = is_named(test, &next) || test == unredacted;
                if let Some(checkpoints) = &mut checkpoints {
                    checkpoints.tests.entry(unredacted).or_insert(position);
                    checkpoints.tests.entry(next).or_insert(position);
                    let saving = coarse_time() - kept_at;
                    if saving >= MIN_SAVING {
                        checkpoints.keep(world, position, saving);
                        kept_at = coarse_time();
                    }
                }
                suite.open_gate(world, is_selected);
                opened_at = world.now();
                position += 1;
            }
            None if world.now().since(opened_at) > config.drain_timeout() => {
                return Err(Verdict::Unknown(format!("the command hangs before `{test}`")));
            }
            None => {}
        }
        advance(world, config, POLL_INTERVAL)?;
    }
}

/// Whether a scenario means this test. A name has a placeholder such as `${DB:0}` wherever it
/// contains the value of a variable, and a replay elsewhere may lack that variable.
fn is_named(wanted: &str, name: &str) -> bool {
    let Some((start, rest)) = wanted.split_once("${") else { return wanted == name };
    let Some((placeholder, rest)) = rest.split_once('}') else { return wanted == name };
    let variable = placeholder.split(':').next().unwrap_or(placeholder);
    // The title of a test may also have a template of its own.
    let is_variable = !variable.contains(char::is_lowercase);
    if !is_variable || std::env::var_os(variable).is_some() || name.contains("${") {
        return wanted == name;
    }
    let Some(name) = name.strip_prefix(start) else { return false };
    (1..=name.len()).filter_map(|end| name.get(end..)).any(|tail| is_named(rest, tail))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_variable_that_is_missing_here_matches_any_text() {
        let name = "tests/integration/test_a.py::test_b";
        assert!(is_named("tests/${NO_SUCH_JOB:0}/test_a.py::test_b", name));
        assert!(!is_named("tests/${NO_SUCH_JOB:0}/test_a.py::test", name));
        assert!(!is_named("tests/${PATH:0}/test_a.py::test_b", name));
    }
}
