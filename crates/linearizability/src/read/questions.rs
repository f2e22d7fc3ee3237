//! The questions that a file leaves open, and the answers that one reading gives to them.

use std::collections::BTreeMap;

/// What a question is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Pairs,
    Results,
    /// The open field with this index.
    Field(u32),
    WrittenValue,
    Nil,
    Versions,
    Holders,
    EmptyMarker,
    Overdrafts,
    Keys,
    FirstValue,
}

/// Something that a file can mean in several ways.
#[derive(Debug, Clone)]
pub(crate) struct Question {
    /// Completes "the verdict depends on".
    pub(crate) subject: String,
    /// The options that give each answer, such as `--nil absent`.
    pub(crate) answers: Vec<String>,
    /// Whether the first answer allows all that the others do. A violation under that answer is
    /// then a violation under each.
    pub(crate) is_first_weakest: bool,
}

/// One way to read a file. It gives the first answer to each question, unless it has chosen
/// another.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reading {
    pub(crate) chosen: BTreeMap<Topic, usize>,
    /// The questions that came up.
    pub(crate) asked: BTreeMap<Topic, Question>,
}

impl Reading {
    /// The index of the answer to a question.
    pub(crate) fn answer(&mut self, topic: Topic, question: impl FnOnce() -> Question) -> usize {
        self.asked.entry(topic).or_insert_with(question);
        self.chosen.get(&topic).copied().unwrap_or(0)
    }

    /// Whether the answer to a question is another than the first.
    pub(crate) fn has_chosen(&self, topic: Topic) -> bool {
        self.chosen.get(&topic).is_some_and(|answer| *answer > 0)
    }

    /// Whether the answer to a question with two answers is the second, stricter one.
    pub(crate) fn is_strict(
        &mut self,
        topic: Topic,
        subject: impl FnOnce() -> String,
        answers: [&str; 2],
    ) -> bool {
        let answers = || answers.map(str::to_owned).into();
        let question =
            || Question { subject: subject(), answers: answers(), is_first_weakest: true };
        self.answer(topic, question) == 1
    }

    /// Whether the answer to a question is the second of two, neither of which is weaker.
    pub(crate) fn is_second(&mut self, topic: Topic, subject: String, answers: [&str; 2]) -> bool {
        let answers = answers.map(str::to_owned).into();
        self.answer(topic, || Question { subject, answers, is_first_weakest: false }) == 1
    }
}
