//! How many seeds or cases a randomized test runs: a few in `cargo test`, and all in `.ci/run`.

/// Returns `full` if the tests were built with the environment variable `FULL_TESTS`.
///
/// The choice is made at compile time, because some test executables also run in simulated
/// machines, which do not inherit the environment.
pub const fn quick_or_full<T: Copy>(quick: T, full: T) -> T {
    if option_env!("FULL_TESTS").is_some() { full } else { quick }
}
