//! How many seeds or cases a randomized test runs: a few by default, and all in CI's slow tests.

/// Returns `full` if the environment variable `FULL_TESTS` is set.
///
/// Simulated machines do not inherit the environment, so a test executable that runs in one always
/// gets `quick`.
pub fn quick_or_full<T>(quick: T, full: T) -> T {
    if std::env::var_os("FULL_TESTS").is_some() { full } else { quick }
}
