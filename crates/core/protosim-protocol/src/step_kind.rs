//! Names the kind of step in which a server violates a property. Bugs with a property in common
//! usually differ in it, like two crashes in their stack traces.
//!
//! The name becomes part of the failure's signature.
//!
//! A sweep groups failures by that signature. A wrong answer is found only after the run, so the
//! step behind every answer is recorded until then. The checker's evidence calls the wrong one
//! `unplaced`.

use std::fmt;

use linearizability::Evidence;
use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::run::STEP;

/// The input of a step, and whether the server led before it.
#[derive(Clone, Copy, Debug)]
pub struct StepKind {
    /// The kind of message, or a word for another input.
    pub(crate) input: &'static str,
    pub(crate) leads: bool,
}

impl StepKind {
    /// The first step of a server.
    pub(crate) const START: Self = Self { input: "a start", leads: false };
}

impl fmt::Display for StepKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{STEP}{}", self.input)
    }
}

/// The step that answered a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AnswerStep {
    pub(crate) server: NodeIndex,
    pub(crate) at: Time,
    pub(crate) kind: StepKind,
}

/// The steps that answered the requests of a run, and when servers became leaders.
#[derive(Debug, Default)]
pub(crate) struct AnswerSteps {
    /// By the index of the operation in the history.
    answers: Vec<Option<AnswerStep>>,
    pub(crate) leaders: Vec<(Time, NodeIndex)>,
}

impl AnswerSteps {
    pub(crate) fn record(&mut self, operation: usize, step: AnswerStep) {
        if self.answers.len() <= operation {
            self.answers.resize(operation + 1, None);
        }
        self.answers[operation] = Some(step);
    }

    fn answer_to(&self, operation: usize) -> Option<&AnswerStep> {
        self.answers.get(operation)?.as_ref()
    }

    /// The kind of step that gave the wrong answer, and the role of its server.
    pub(crate) fn place_of(&self, evidence: &Evidence) -> String {
        let Some(wrong) = self.answer_to(evidence.unplaced) else { return String::new() };
        if !wrong.kind.leads {
            return format!("answered {}", wrong.kind);
        }

        let newest_leader = self.leaders.iter().rfind(|(at, _)| *at <= wrong.at);
        let answers = evidence.operations.iter().filter_map(|index| self.answer_to(*index));
        let first_answer = answers.map(|step| step.at).min();
        let role = match newest_leader {
            Some((_, server)) if *server != wrong.server => " by a deposed leader",
            // The answers that contradict it are those of an earlier leader.
            Some((since, _)) if first_answer.is_some_and(|first_answer| first_answer < *since) => {
                " by a new leader"
            }
            Some(_) | None => " by the leader",
        };
        format!("answered {}{role}", wrong.kind)
    }
}
