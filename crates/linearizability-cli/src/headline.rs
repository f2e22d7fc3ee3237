//! The word with which a result begins, in its color.

use std::fmt;

use anstyle::AnsiColor;

#[derive(Clone, Copy, Debug)]
pub(super) enum Headline {
    Pass,
    Fail,
    Unknown,
}

impl fmt::Display for Headline {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (word, color) = match self {
            Self::Pass => ("PASS", AnsiColor::Green),
            Self::Fail => ("FAIL", AnsiColor::Red),
            Self::Unknown => ("UNKNOWN", AnsiColor::Yellow),
        };
        let style = color.on_default().bold();
        write!(formatter, "{style}{word}{style:#}")
    }
}
