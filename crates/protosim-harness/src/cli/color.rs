//! Colors on a terminal. Reports and traces are plain text until they are printed.

use std::io::{self, Write};

use anstyle::{AnsiColor, Style};
use protosim_engine::faults::Fault;

/// Words that begin a report, and their colors.
const VERDICTS: [(&str, AnsiColor); 5] = [
    ("PASS", AnsiColor::Green),
    ("FAIL", AnsiColor::Red),
    ("KNOWN", AnsiColor::Yellow),
    ("UNKNOWN", AnsiColor::Yellow),
    ("INTERRUPTED", AnsiColor::Yellow),
];

/// Words of events that a reader looks for.
const ALARMS: [&str; 9] =
    ["crashes", "PANICS:", "lost", "lost:", "cut:", "tore", "halts:", "corrupt", "violated"];

/// Words of events that change the course of a run.
const TURNS: [&str; 4] = ["leader", "restarts", "selects", "steps"];

/// The style of a line, and the part of the line that has it.
fn style_of(line: &str) -> Option<(Style, &str)> {
    for (word, color) in VERDICTS {
        if line.split(' ').next() == Some(word) {
            return Some((color.on_default().bold(), word));
        }
    }
    // A trace has the time first, and its columns after gaps.
    let event = line.trim().split_once("s  ")?.1.trim_start().split("  ").next()?;
    let mut words = event.split(' ');
    let style = if words.clone().any(|word| ALARMS.contains(&word)) {
        AnsiColor::Red.on_default()
    } else if words.next().is_some_and(|word| Fault::NAMES.contains(&word)) {
        AnsiColor::Yellow.on_default()
    } else if words.any(|word| TURNS.contains(&word)) {
        AnsiColor::Cyan.on_default()
    } else {
        return None;
    };
    Some((style, event))
}

/// Adds colors to lines of a report or a trace.
fn painted(line: &str) -> String {
    match style_of(line) {
        None => line.to_owned(),
        Some((style, part)) => line.replacen(part, &format!("{style}{part}{style:#}"), 1),
    }
}

/// Stdout, with colors on a terminal. `NO_COLOR` and `CLICOLOR_FORCE` change that.
#[derive(Debug, Default)]
pub(super) struct Painted {
    /// The line that has begun.
    line: Vec<u8>,
}

impl Write for Painted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.line.extend_from_slice(bytes);
        if let Some(end) = self.line.iter().rposition(|byte| *byte == b'\n') {
            let rest = self.line.split_off(end + 1);
            let lines = std::mem::replace(&mut self.line, rest);
            let text = String::from_utf8_lossy(&lines);
            let text: String = text.split_inclusive('\n').map(painted).collect();
            anstream::stdout().write_all(text.as_bytes())?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        anstream::stdout().write_all(&std::mem::take(&mut self.line))?;
        anstream::stdout().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_words_that_matter_have_a_color() {
        let line = "   0.160618s  isolate {r2}                   term=1 log=0";
        assert_eq!(painted(line), line.replace("isolate {r2}", "\x1b[33misolate {r2}\x1b[0m"));
        assert_eq!(painted("1.5s  c0 crashes\n"), "1.5s  \x1b[31mc0 crashes\x1b[0m\n");
        assert_eq!(painted("PASS  seed 1"), "\x1b[1m\x1b[32mPASS\x1b[0m  seed 1");
        let plain = "   0.160618s  c0 requests Put(2, 1)          term=1 log=0";
        assert_eq!(painted(plain), plain);
    }
}
