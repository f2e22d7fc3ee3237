//! Colors for reports and traces.
//!
//! The code that writes a line knows what kind of event it describes, and gives it a [`Tone`]. Its
//! caller chooses the [`Palette`]: colors for stdout, and none for files and JSON.

use anstyle::AnsiColor;
use protosim_engine::run::{EventView, Relevance};

/// What a piece of text means to a reader who skims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Nothing special.
    Normal,
    /// A pass.
    Success,
    /// A failure, a crash, or lost data.
    Alarm,
    /// An injected fault, or a result that is neither a pass nor a new failure.
    Warning,
    /// An event that changes the course of a run, such as an election or a restart.
    Milestone,
}

impl Tone {
    /// The tone of an event that a node reports.
    pub(super) fn of_event(event: &dyn EventView) -> Self {
        if matches!(event.relevance(), Relevance::Turn) { Self::Milestone } else { Self::Normal }
    }

    const fn color(self) -> Option<AnsiColor> {
        match self {
            Self::Normal => None,
            Self::Success => Some(AnsiColor::Green),
            Self::Alarm => Some(AnsiColor::Red),
            Self::Warning => Some(AnsiColor::Yellow),
            Self::Milestone => Some(AnsiColor::Cyan),
        }
    }
}

/// Whether text gets colors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Palette {
    /// No colors.
    #[default]
    Plain,
    /// ANSI escape codes. The command line strips them again if stdout is not a terminal.
    Ansi,
}

impl Palette {
    pub(crate) fn paint(self, tone: Tone, text: &str) -> String {
        self.apply(tone.color().map(AnsiColor::on_default), text)
    }

    /// Paints the word that begins a report, such as `PASS`.
    #[must_use]
    pub fn verdict(self, tone: Tone, word: &str) -> String {
        self.apply(tone.color().map(|color| color.on_default().bold()), word)
    }

    /// Paints `text`, and pads it to `width`. `format!` would count the escape codes as characters.
    pub(super) fn column(self, tone: Tone, text: &str, width: usize) -> String {
        self.paint(tone, text) + &" ".repeat(width.saturating_sub(text.chars().count()))
    }

    fn apply(self, style: Option<anstyle::Style>, text: &str) -> String {
        match style {
            Some(style) if self == Self::Ansi => format!("{style}{text}{style:#}"),
            Some(_) | None => text.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_words_that_matter_have_a_color() {
        assert_eq!(Palette::Ansi.column(Tone::Warning, "cut", 5), "\x1b[33mcut\x1b[0m  ");
        assert_eq!(Palette::Ansi.verdict(Tone::Success, "PASS"), "\x1b[1m\x1b[32mPASS\x1b[0m");
        assert_eq!(Palette::Ansi.paint(Tone::Normal, "c0 requests"), "c0 requests");
        assert_eq!(Palette::Plain.paint(Tone::Alarm, "c0 crashes"), "c0 crashes");
    }
}
