//! The words such as `@unique` with which a line of templates may begin.
//!
//! A scenario has only the text of each command. So a promise applies to every command that its
//! template can produce, including those of a hand-written scenario.

use protosim_diagnostic::Diagnostic;

use super::batch::Command;
use super::grammar::Template;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Annotation {
    /// Deep runs repeat the command thousands of times.
    Bulk,
    /// When the command succeeds, it and all earlier batches are durable.
    Barrier,
    Replies(ReplyRule),
}

/// How the replies that one sequence gets for one template relate to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyRule {
    Unique,
    Increasing,
}

/// A template whose replies are judged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplyPromise {
    pub(crate) rule: ReplyRule,
    pub(crate) template: Template,
    /// The template as the user wrote it, which names a violation.
    pub(crate) source: String,
}

impl Annotation {
    /// Splits a line into its annotations and its template.
    pub(crate) fn split(mut line: &str) -> Result<(Vec<Self>, &str), Diagnostic> {
        let mut annotations = Vec::new();
        while line.starts_with('@') {
            let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
            annotations.push(match word {
                "@bulk" => Self::Bulk,
                "@barrier" => Self::Barrier,
                "@unique" => Self::Replies(ReplyRule::Unique),
                "@increasing" => Self::Replies(ReplyRule::Increasing),
                _ => {
                    let hint = "use `@unique`, `@increasing`, `@barrier` or `@bulk`. Write `\\@` \
                                for the character itself";
                    return Err(Diagnostic::new(format!("unknown annotation `{word}`")).hint(hint));
                }
            });
            line = rest.trim_start();
            if line.is_empty() {
                return Err(Diagnostic::new(format!("expected a command after `{word}`")));
            }
            if line.starts_with("> ") {
                return Err(Diagnostic::new(format!("`>` must come before `{word}`")));
            }
        }
        if line.starts_with("\\@") {
            line = &line[1..];
        }
        Ok((annotations, line))
    }
}

impl Command {
    pub(crate) fn is_instance_of(&self, template: &Template) -> bool {
        template.can_produce(&self.id(), &self.text)
    }
}
