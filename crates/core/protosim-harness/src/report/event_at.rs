//! Everything that happens in one event of a run.
//!
//! When two runs differ, their report shows the first event that does. This replays the scenario
//! with a full trace, and discards all lines except those of that event.
//!
//! An *event* is one iteration of the engine's loop. Two listeners share a buffer: the `Grid`
//! writes the trace into it, and `EventAt` empties it until the wanted event has passed.

use std::io::{self, Write};
use std::sync::{Arc, MutexGuard, PoisonError};

use protosim_engine::engine::Time;
use protosim_engine::run::{Listener, Notice};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::grid::{Detail, Grid};

/// Keeps the trace of a single event.
#[derive(Debug, Default)]
struct EventAt {
    event: u64,
    text: SharedText,
    found: Option<Vec<u8>>,
}

/// The full trace of event number `event`, starting at 1.
#[must_use]
pub fn event_at(system: &System, scenario: &Scenario, event: u64) -> String {
    let text = SharedText::default();
    let grid = || Grid::new(Box::new(text.clone()), Detail::Full, scenario.names());
    let event_at = || EventAt { event, text: text.clone(), found: None };
    let mut runner = system.runner();
    let (_, (mut grid, event_at)) = runner.run_watched(scenario, || (grid(), event_at()));
    grid.finish();

    // If it was the last event, no later one has collected its lines.
    let found = event_at.found.unwrap_or_else(|| text.take());
    match String::from_utf8_lossy(&found).trim_end() {
        "" => "an event without an effect".to_owned(),
        lines => lines.to_owned(),
    }
}

impl Listener for EventAt {
    fn notify(&mut self, _: Time, notice: Notice<'_>) {
        let Notice::EventBegins(number, _) = notice else { return };
        // The grid comes first, so it has written the previous event by now.
        if number <= self.event {
            drop(self.text.take());
        } else if self.found.is_none() {
            self.found = Some(self.text.take());
        }
    }
}

/// Text that one listener writes and another one reads.
#[derive(Clone, Debug, Default)]
#[expect(clippy::disallowed_types, reason = "a listener may run on another thread")]
pub struct SharedText(Arc<std::sync::Mutex<Vec<u8>>>);

impl SharedText {
    /// The text so far.
    pub fn bytes(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the text out.
    #[must_use]
    pub fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.bytes())
    }
}

impl Write for SharedText {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
