//! How the number of abstract states grows during a guided search. While it still rises, more time
//! is likely to find more.

use protosim_engine::format::count;
use serde::{Deserialize, Serialize};

/// The most samples that are kept. A longer search keeps every other one.
const SAMPLES_MAX: usize = 128;

/// The first interval between two samples.
const FIRST_INTERVAL_MS: u64 = 50;

/// The bars of a plot in a terminal, and how many of them it has.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const PLOT_WIDTH: u64 = 12;

/// The abstract states of one guided search over time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "cli", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Growth {
    /// The milliseconds since the start, and the number of states by then.
    samples: Vec<(u64, u64)>,
}

impl Growth {
    /// Notes that the search has seen this many `states` after `elapsed_ns`.
    pub fn record(&mut self, elapsed_ns: u64, states: u64) {
        let now_ms = elapsed_ns / 1_000_000;
        // The last sample moves on until it is far enough from the one before it.
        if let [.., (earlier_ms, _), (last_ms, _)] = self.samples[..]
            && last_ms - earlier_ms < FIRST_INTERVAL_MS.max(now_ms / SAMPLES_MAX as u64)
        {
            self.samples.pop();
        }
        if self.samples.len() == SAMPLES_MAX {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
        self.samples.push((now_ms, states));
    }

    /// The number of states at the end.
    #[must_use]
    pub fn states(&self) -> u64 {
        self.samples.last().map_or(0, |(_, states)| *states)
    }

    /// The number of states after `part` of `whole` equal parts of the time.
    fn states_after(&self, part: u64, whole: u64) -> u64 {
        let end_ms = self.samples.last().map_or(0, |(ms, _)| *ms);
        let earlier = self.samples.iter().take_while(|(ms, _)| *ms * whole <= end_ms * part);
        earlier.last().map_or(0, |(_, states)| *states)
    }

    /// A plot and its trend, such as `▃▅▆▆▇▇▇▇████ 9,911 states, 3 % of them in the last quarter`.
    #[must_use]
    pub fn text(&self) -> String {
        let states = self.states();
        let bar = |column| {
            let height = self.states_after(column, PLOT_WIDTH) * BARS.len() as u64 / (states + 1);
            BARS[usize::try_from(height).expect("less than the number of bars")]
        };
        let plot: String = (1..=PLOT_WIDTH).map(bar).collect();
        let late = states - self.states_after(3, 4);
        let share = match late * 100 / states.max(1) {
            _ if late == 0 => "none".to_owned(),
            0 => "under 1 %".to_owned(),
            percent => format!("{percent} %"),
        };
        format!("{plot} {} states, {share} of them new in the last quarter", count(states))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn growth(seconds: u64, states_at: impl Fn(u64) -> u64) -> Growth {
        let mut growth = Growth::default();
        for ms in (0..=seconds * 1_000).step_by(20) {
            growth.record(ms * 1_000_000, states_at(ms));
        }
        growth
    }

    #[test]
    fn text_shows_whether_states_still_grow() {
        let rising = growth(12, |ms| ms).text();
        assert_eq!(rising, "▁▂▂▃▄▄▅▆▆▇██ 12,000 states, 25 % of them new in the last quarter");
        let flat = growth(12, |ms| ms.min(900)).text();
        assert_eq!(flat, "████████████ 900 states, none of them new in the last quarter");
    }

    #[test]
    fn long_search_keeps_few_samples_over_its_whole_time() {
        let hours = growth(2 * 3_600, |ms| ms);
        assert!(hours.samples.len() <= SAMPLES_MAX);
        assert_eq!(hours.states(), 7_200_000);
        assert!(hours.states_after(1, 2).abs_diff(3_600_000) < 400_000);
    }
}
