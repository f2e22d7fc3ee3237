//! Panics of a machine's code. tokio catches those of tasks, so the panic hook remembers them.

use std::backtrace::Backtrace;
use std::panic::{self, PanicHookInfo};
use std::sync::Once;

use super::threads::is_main;
use super::{is_inside, with};

/// Installs a panic hook that reports panics of simulated machines to their kernel.
pub(crate) fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        // Its hook would hide the panics of simulated threads from a later one.
        protosim_engine::run::panics::install();
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !is_inside() {
                return before(info);
            }
            let is_own = info.location().is_some_and(|place| is_simulator(place.file()));
            // Backtraces have a global lock. This thread must wait for it as one of the real
            // machine.
            with(|kernel| {
                let message = message(info, is_own || !is_main());
                kernel.panic.get_or_insert(message);
                if is_main() && !is_own {
                    before(info);
                }
            });
        }));
    });
}

/// The message, with its place if the run does not find it itself.
fn message(info: &PanicHookInfo<'_>, needs_place: bool) -> String {
    let text = info.payload_as_str().unwrap_or("a value that is no text");
    match info.location() {
        Some(place) if needs_place && !is_simulator(place.file()) => format!("{text}, at {place}"),
        _ if needs_place => format!("{text}{}", caller().unwrap_or_default()),
        _ => text.to_owned(),
    }
}

fn is_simulator(file: &str) -> bool {
    file.contains(file!().trim_end_matches("kernel/panics.rs")) && !file.contains("/src/tests/")
}

/// The code under test that called a function of this crate.
pub(crate) fn caller() -> Option<String> {
    let trace = Backtrace::force_capture().to_string();
    let mut places = trace.lines().filter_map(|line| line.trim().strip_prefix("at "));
    let is_under_test = |place: &&str| {
        // Backtraces shorten the paths below the current folder.
        let place = std::path::absolute(place).unwrap_or_default();
        let place = place.to_string_lossy();
        let is_library = ["/rustc/", "/registry/"].iter().any(|part| place.contains(part));
        place.contains(".rs:") && !is_simulator(&place) && !is_library
    };
    places.find(is_under_test).map(|place| format!(", at {place}"))
}
