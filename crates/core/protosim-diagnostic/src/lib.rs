//! The error type for problems that the user can fix: in `protosim.toml`, in a Compose file, in an
//! image or in an option.
//!
//! The code that finds a problem creates a [`Diagnostic`], and its callers add what they know: a
//! span, the file, a hint. Nothing is rendered until the diagnostic is displayed.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};

/// A problem in the user's input, with its location and its remedy if they are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The problem, without its location.
    pub message: String,
    /// The remedy.
    pub hint: Option<String>,
    /// The bytes of `file` to underline. By default, this points at the start of the file.
    span: Range<usize>,
    file: Option<Box<SourceFile>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct SourceFile {
    path: PathBuf,
    text: String,
}

impl Diagnostic {
    /// A diagnostic without a location or a remedy.
    pub fn new(message: impl fmt::Display) -> Self {
        Self::from(message.to_string())
    }

    /// Sets the remedy.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Sets a general remedy, unless there is a more specific one already.
    #[must_use]
    pub fn or_hint(self, hint: impl Into<String>) -> Self {
        if self.hint.is_some() { self } else { self.hint(hint) }
    }

    /// Prefixes the message with what was being read or done: `CONTEXT: MESSAGE`.
    #[must_use]
    pub fn within(self, context: impl fmt::Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    /// Names the command-line option that caused the problem.
    #[must_use]
    pub fn of_option(self, option: &str) -> Self {
        self.within(option)
    }

    /// Sets the bytes to underline. Has no effect after [`Self::in_file`].
    #[must_use]
    pub fn at(self, span: Range<usize>) -> Self {
        if self.file.is_some() { self } else { Self { span, ..self } }
    }

    /// Sets the file that the span refers to. The first call wins, so a problem in an included file
    /// keeps its location while it passes through the reader of the including file.
    #[must_use]
    pub fn in_file(mut self, path: &Path, text: &str) -> Self {
        if self.file.is_none() {
            self.file = Some(Box::new(SourceFile { path: path.to_owned(), text: text.to_owned() }));
        }
        self
    }

    /// Writes `PATH:LINE:COLUMN: MESSAGE`, which editors can jump to, and the underlined line.
    fn write_with_snippet(&self, file: &SourceFile, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = file.text.floor_char_boundary(self.span.start);
        let before = &file.text[..start];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line_number = before.matches('\n').count() + 1;
        let column = before[line_start..].chars().count() + 1;
        writeln!(out, "{}:{line_number}:{column}: {}", file.path.display(), self.message)?;

        // A span can cover a whole table. Its first line is enough to find it.
        let line = file.text[line_start..].lines().next().unwrap_or_default();
        let in_line = |offset: usize| line.floor_char_boundary(offset - line_start);
        let underlined = in_line(start)..in_line(self.span.end.max(start));
        let snippet = Snippet::source(line)
            .line_start(line_number)
            .annotation(AnnotationKind::Primary.span(underlined));
        let report = [Group::with_level(Level::ERROR).element(snippet)];
        out.write_str(&Renderer::plain().render(&report))
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.file {
            Some(file) => self.write_with_snippet(file, formatter)?,
            None => formatter.write_str(&self.message)?,
        }
        if let Some(hint) = &self.hint {
            write!(formatter, "\nhint: {hint}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Diagnostic {}

impl From<String> for Diagnostic {
    fn from(message: String) -> Self {
        Self { message, hint: None, span: 0..0, file: None }
    }
}

impl From<&str> for Diagnostic {
    fn from(message: &str) -> Self {
        Self::new(message)
    }
}

impl From<io::Error> for Diagnostic {
    fn from(error: io::Error) -> Self {
        Self::new(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn located(text: &str, span: Range<usize>) -> Diagnostic {
        Diagnostic::new("unknown key").at(span).in_file(Path::new("a.toml"), text)
    }

    #[test]
    fn shows_the_location_the_line_and_the_hint() {
        let diagnostic = located("[db]\nreday = {}\n", 5..10).hint("did you mean `ready`?");
        insta::assert_snapshot!(diagnostic, @r"
        a.toml:2:1: unknown key
          |
        2 | reday = {}
          | ^^^^^
        hint: did you mean `ready`?
        ");
    }

    #[test]
    fn underlines_the_first_line_of_a_span_after_tabs_and_accents() {
        insta::assert_snapshot!(located("\té = [1,\r\n2]", 6..13), @r"
        a.toml:1:6: unknown key
          |
        1 |     é = [1,
          |         ^^^
        ");
    }

    #[test]
    fn innermost_location_and_hint_win() {
        let inner = located("key", 0..3).hint("specific");
        let outer = inner.clone().at(1..2).in_file(Path::new("b.toml"), "other").or_hint("general");
        assert_eq!(outer, inner);
    }

    #[test]
    fn any_span_can_be_displayed() {
        for text in ["", "é\r\n\nb\n"] {
            for start in 0..10 {
                for end in 0..10 {
                    assert!(located(text, start..end).to_string().contains('^'), "{start}..{end}");
                }
            }
        }
    }
}
