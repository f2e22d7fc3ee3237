//! Mistakes in the description of a cluster.

use std::fmt;
use std::ops::Range;
use std::path::Path;

/// Why a cluster cannot be simulated as it is described.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// What is wrong. For a mistake in a file, it has the place and the line.
    pub message: String,
    /// What to do about it.
    pub hint: Option<String>,
    /// The bytes of the file that are wrong.
    span: Range<usize>,
}

impl ConfigError {
    /// An error without a remedy.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None, span: 0..0 }
    }

    /// Adds a remedy.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    pub(crate) fn of_container(error: protosim_containers::Error) -> Self {
        Self { hint: error.hint, ..Self::new(error.message) }
    }

    /// Names the option that has caused it.
    pub(crate) fn of_option(self, option: &str) -> Self {
        Self { message: format!("{option}: {}", self.message), ..self }
    }

    pub(crate) fn at(self, span: Range<usize>) -> Self {
        Self { span, ..self }
    }

    /// Adds the place in the file, and the line that contains it.
    pub(crate) fn in_file(self, path: &Path, text: &str) -> Self {
        let before = &text[..self.span.start];
        let start = before.rfind('\n').map_or(0, |end| end + 1);
        let (number, indent) = (before.matches('\n').count() + 1, before[start..].chars().count());
        let line = text[start..].lines().next().unwrap_or_default();
        let wrong = text[self.span.clone()].lines().next().unwrap_or_default();
        let marks = "^".repeat(wrong.chars().count().max(1));
        let place = format!("{}:{number}:{}", path.display(), indent + 1);
        let message = format!("{place}: {}\n\n    {line}\n    {:indent$}{marks}", self.message, "");
        Self { message, ..self }
    }
}

impl<T: Into<String>> From<T> for ConfigError {
    fn from(message: T) -> Self {
        Self::new(message)
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(formatter, "\nhint: {hint}"))
    }
}

impl std::error::Error for ConfigError {}
