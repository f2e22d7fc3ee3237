//! Finds the pairs of tests that may clash when their runner starts them at the same time.
//!
//! The inventory has run the tests one by one, and has noted the variables, statics, files, ports and
//! descriptors of each. A test gets a *neighbor* if that changes something which the test uses. Some
//! of its seeds then run both tests together.

use std::collections::BTreeMap;

use protosim_kernel::SharedResource;
use serde::{Deserialize, Serialize};

use super::{CalmResult, TestEffort, TestProfile};

/// A pair costs as much as a further test, and the pairs around one resource are much alike.
const NEIGHBORS_PER_TEST: usize = 2;
const PAIRS_MAX: usize = 32;

/// The schedules of a test from this number on have a neighbor.
const FIRST_SCHEDULE: u64 = 900_000;

/// Paths with these parts belong to the system, or to a tool that expects parallel users.
const SAFE_PATHS: [&str; 6] =
    ["/dev/", "/proc/", "/run/protosim/", "/__pycache__", "/.cache/", "/pytest-of-"];

/// The tests that the user's runner starts at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overlap {
    /// No tests overlap, or it is not known which tests do.
    #[default]
    Unknown,
    /// The tests of one executable overlap, on threads of one process.
    Threads,
    /// Tests from different files or executables overlap, in separate processes. Within one
    /// executable, the tests that [ask for it](TestProfile::is_parallel) also overlap.
    Files,
    /// Any tests may overlap, in separate processes.
    Processes,
}

impl Overlap {
    fn allows(self, one: &TestProfile, other: &TestProfile, resource: &SharedResource) -> bool {
        match self {
            Self::Unknown => false,
            Self::Threads => one.file == other.file,
            Self::Files if one.file == other.file => one.is_parallel && other.is_parallel,
            Self::Files | Self::Processes => !resource.is_of_process(),
        }
    }

    /// Whether two tests that overlap do so in one process.
    fn shares_process(self, one: &TestProfile, other: &TestProfile) -> bool {
        self != Self::Processes && one.file == other.file
    }
}

/// A test that may run beside another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Neighbor {
    /// The neighboring test's name.
    pub test: String,
    /// What both tests use.
    pub shares: SharedResource,
}

impl Neighbor {
    /// A test has this many schedules with each of its neighbors.
    pub const SCHEDULES: u64 = 10_000;

    /// The first schedule of a test with its neighbor at this index. It is a calm one.
    #[must_use]
    pub const fn first_schedule(index: usize) -> u64 {
        FIRST_SCHEDULE + index as u64 * Self::SCHEDULES
    }

    /// The index of the neighbor in the schedule with this number, if the test has that many.
    pub(super) fn index_in(schedule: u64) -> Option<usize> {
        let index =
            usize::try_from(schedule.checked_sub(FIRST_SCHEDULE)? / Self::SCHEDULES).ok()?;
        (index < NEIGHBORS_PER_TEST).then_some(index)
    }
}

/// A test that uses some resource.
struct User<'a> {
    name: &'a str,
    profile: &'a TestProfile,
    changes_it: bool,
}

/// The neighbors of each test that has any.
pub(super) fn find(
    tests: &[(String, TestProfile)],
    efforts: &BTreeMap<String, TestEffort>,
    overlap: Overlap,
) -> BTreeMap<String, Vec<Neighbor>> {
    let mut neighbors = BTreeMap::<String, Vec<Neighbor>>::new();
    let mut pairs = 0;
    for (resource, users) in contested(tests, efforts) {
        for (position, user) in users.iter().enumerate() {
            // Each test begins to look after itself, so that the pairs differ.
            let mut others = users[position + 1..].iter().chain(&users[..position]);
            let Some(other) = others.find(|other| {
                other.changes_it && overlap.allows(user.profile, other.profile, resource)
            }) else {
                continue;
            };

            let has = |test: &str, neighbor: &str| {
                neighbors.get(test).is_some_and(|own| own.iter().any(|each| each.test == neighbor))
            };
            // In one process, each run judges both tests.
            let is_known = has(user.name, other.name)
                || overlap.shares_process(user.profile, other.profile)
                    && has(other.name, user.name);
            let is_full =
                neighbors.get(user.name).is_some_and(|own| own.len() == NEIGHBORS_PER_TEST);
            if !is_known && !is_full && pairs < PAIRS_MAX {
                let neighbor = Neighbor { test: other.name.to_owned(), shares: resource.clone() };
                neighbors.entry(user.name.to_owned()).or_default().push(neighbor);
                pairs += 1;
            }
        }
    }
    neighbors
}

/// The resources that one test changes and another one uses. Those with few users come first, because
/// a clash over a resource of many tests would have been noticed.
fn contested<'a>(
    tests: &'a [(String, TestProfile)],
    efforts: &'a BTreeMap<String, TestEffort>,
) -> Vec<(&'a SharedResource, Vec<User<'a>>)> {
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for (name, profile) in tests.iter().filter(|(_, test)| test.result == CalmResult::Passed) {
        for (resource, changes_it) in efforts.get(name).iter().flat_map(|own| &own.resources) {
            let user = User { name, profile, changes_it: *changes_it };
            users.entry(resource).or_default().push(user);
        }
    }
    let mut contested = Vec::from_iter(users);
    contested.retain(|(resource, users)| {
        users.len() > 1 && users.iter().any(|user| user.changes_it) && !is_safe(resource)
    });
    // Many statics are caches, which each test fills in the same way.
    contested.sort_by_key(|(resource, users)| {
        (matches!(resource, SharedResource::Static(_)), users.len())
    });
    contested
}

fn is_safe(resource: &SharedResource) -> bool {
    let SharedResource::File(path) = resource else { return false };
    SAFE_PATHS.iter().any(|part| path.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pairs among tests with a name, a file, and the use of one resource.
    fn pairs(tests: &[(&str, &str, &SharedResource, bool)], overlap: Overlap) -> Vec<String> {
        let mut profiles = Vec::new();
        let mut efforts = BTreeMap::new();
        for &(name, file, resource, changes_it) in tests {
            let is_parallel = name.starts_with("parallel");
            let profile =
                TestProfile { file: Some(file.to_owned()), is_parallel, ..TestProfile::default() };
            profiles.push((name.to_owned(), profile));
            let resources = [(resource.clone(), changes_it)].into();
            efforts.insert(name.to_owned(), TestEffort { resources, ..TestEffort::default() });
        }
        let mut pairs = Vec::new();
        for (test, neighbors) in find(&profiles, &efforts, overlap) {
            pairs.extend(neighbors.iter().map(|neighbor| format!("{test} {}", neighbor.test)));
        }
        pairs
    }

    #[test]
    fn tests_are_paired_only_where_their_runner_overlaps_them() {
        let port = &SharedResource::Port(8080);
        let tests = [("a", "x", port, true), ("b", "x", port, true), ("c", "y", port, true)];
        assert_eq!(pairs(&tests, Overlap::Threads), ["a b"]);
        assert_eq!(pairs(&tests, Overlap::Files), ["a c", "b c", "c a"]);
        assert_eq!(pairs(&tests, Overlap::Processes), ["a b", "b c", "c a"]);
        assert!(pairs(&tests, Overlap::Unknown).is_empty());
    }

    #[test]
    fn variable_is_shared_only_within_a_process_and_only_its_writer_disturbs() {
        let home = &SharedResource::Variable("HOME".to_owned());
        let tests = [("a", "x", home, false), ("b", "x", home, false), ("c", "x", home, true)];
        assert_eq!(pairs(&tests, Overlap::Threads), ["a c", "b c"]);
        assert!(pairs(&tests, Overlap::Processes).is_empty());
    }

    #[test]
    fn tests_of_one_executable_are_paired_only_if_both_ask_for_it() {
        let count = &SharedResource::Static("app.count".to_owned());
        let tests = ["parallel1", "serial", "parallel2"].map(|name| (name, "x", count, true));
        assert_eq!(pairs(&tests, Overlap::Files), ["parallel1 parallel2"]);
    }

    #[test]
    fn cache_of_a_tool_is_no_reason_for_a_pair() {
        let cache = &SharedResource::File("/app/__pycache__".to_owned());
        assert!(
            pairs(&[("a", "x", cache, true), ("b", "y", cache, true)], Overlap::Files).is_empty()
        );
    }
}
