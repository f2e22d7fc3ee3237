//! The text of an explanation.

use super::timeline::{self, Bar};
use crate::{Attempt, Evidence, History, Model, Operation};
use std::fmt::Write as _;

/// The largest number of attempts in a text.
const ATTEMPTS_SHOWN: usize = 5;

/// The largest number of concurrent operations before an attempt.
const BEFORE_SHOWN: usize = 3;

impl Evidence {
    /// The reasons in a few lines, without a line break at the end. `unit` is the meaning of
    /// operation ids, such as `line`.
    pub fn reasons<M: Model>(
        &self,
        model: &M,
        history: &History<M::Input, M::Output>,
        unit: &str,
    ) -> String {
        if self.attempts.is_empty() {
            return self.reason.clone();
        }
        // An order with further operations fails like the shorter one.
        let is_shortest = |attempt: &&Attempt| {
            !self.attempts.iter().any(|other| {
                other.failed == attempt.failed
                    && other.before.len() < attempt.before.len()
                    && other.before.iter().all(|operation| attempt.before.contains(operation))
            })
        };
        let shortest = self.attempts.iter().filter(is_shortest).take(ATTEMPTS_SHOWN);
        let mut lines: Vec<String> =
            shortest.map(|attempt| attempt.text(model, history, unit)).collect();
        match self.attempts.len() - lines.len() {
            0 => {}
            1 => lines.push("and one more order fails in the same way".to_owned()),
            more => lines.push(format!("and {more} more orders fail in the same way")),
        }
        if !self.is_complete {
            lines.push("there may be other orders: the budget ran out".to_owned());
        }
        lines.join("\n")
    }

    /// Draws the operations as a timeline, in the order of their calls.
    pub fn timeline<M: Model>(
        &self,
        model: &M,
        history: &History<M::Input, M::Output>,
        unit: &str,
    ) -> String {
        let name = |operation: &Operation<M::Input, M::Output>| {
            [format!("{unit} {}  p{}", operation.id, operation.process), String::new()]
        };
        self.timeline_with(model, history, name)
    }

    /// Like [`Evidence::timeline`], with the texts before and after each operation.
    pub fn timeline_with<M: Model>(
        &self,
        model: &M,
        history: &History<M::Input, M::Output>,
        texts: impl Fn(&Operation<M::Input, M::Output>) -> [String; 2],
    ) -> String {
        let bar = |&index: &usize| {
            let operation = &history.operations()[index];
            let mark = if index == self.unplaced { "   <- fits nowhere" } else { "" };
            let words = model.describe(&operation.input, operation.output());
            let [name, after] = texts(operation);
            Bar {
                name,
                call: operation.call,
                returned: operation.completion.as_ref().map(|completion| completion.at),
                words: words + &after + mark,
            }
        };
        timeline::draw(&self.operations.iter().map(bar).collect::<Vec<_>>())
    }
}

impl Attempt {
    fn text<M: Model>(
        &self,
        model: &M,
        history: &History<M::Input, M::Output>,
        unit: &str,
    ) -> String {
        let name = |index: &usize| {
            let operation = &history.operations()[*index];
            let words = model.describe(&operation.input, operation.output());
            format!("{words} ({unit} {})", operation.id)
        };
        if self.before.is_empty() {
            return self.reason.clone();
        }
        let skipped = self.before.len().saturating_sub(BEFORE_SHOWN);
        let shown: Vec<String> = self.before[skipped..].iter().map(name).collect();
        let mut text = "after ".to_owned();
        if skipped > 0 {
            let plural = if skipped == 1 { "" } else { "s" };
            write!(text, "{skipped} concurrent operation{plural}, ").ok();
        }
        text + &shown.join(", ") + ": " + &self.reason
    }
}
