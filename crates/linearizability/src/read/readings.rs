//! The rule for all that a file leaves open: a verdict counts only if each reading has it.

use super::calls::call::Calls;
use super::content::{Content, Versions};
use super::error::ReadErrorKind;
use super::models::interpret::{Source, interpret};
use super::options::Stop;
use super::questions::{Question, Reading, Topic};
use std::collections::{BTreeMap, VecDeque};

/// The largest number of other readings that are checked.
const READINGS_MAX: usize = 100;

/// The other ways to read a file.
///
/// A read of nil may mean that the key has no value, or that the client does not know it. A field
/// such as `"aborted":1` may be an outcome, or a count of retries. The content of a
/// [`Recording`](super::Recording) is the reading that allows the most, so that the evidence of a
/// violation holds under the stricter readings too. [`Readings::doubt`] checks the rest.
#[derive(Debug, Default)]
pub struct Readings(Option<Box<OpenFile>>);

#[derive(Debug)]
struct OpenFile {
    source: Source,
    calls: Calls,
    /// The questions that came up in the first reading.
    asked: BTreeMap<Topic, Question>,
}

/// A question on which the verdict depends, or may depend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Doubt {
    /// The question, such as `what nil means in line 4`.
    pub subject: String,
    /// The options that select the reading of the recording.
    pub first: String,
    /// The options that select the other reading.
    pub other: String,
    /// Whether the other reading has the opposite verdict. Otherwise it has none.
    pub is_opposite: bool,
}

/// The answers of a reading, including first answers that must not change any more.
type Chosen = BTreeMap<Topic, usize>;

/// The readings that are left to check. Those that differ least from the first one come first.
struct Pending {
    queue: VecDeque<Chosen>,
    count: usize,
    /// Whether to leave out readings that are stricter than another one.
    skips_stricter: bool,
    /// A question whose answers did not fit into the queue.
    overflow: Option<Doubt>,
}

impl Pending {
    /// Adds the readings that change one more answer than `chosen` does.
    fn add(&mut self, mut chosen: Chosen, asked: &BTreeMap<Topic, Question>) {
        for (topic, question) in asked {
            if chosen.contains_key(topic) || self.skips_stricter && question.is_first_weakest {
                continue;
            }
            for answer in 1..question.answers.len() {
                if self.count == READINGS_MAX {
                    let mut doubt = describe(&Chosen::from([(*topic, answer)]), asked);
                    doubt.subject += &format!(", among more than {READINGS_MAX} readings");
                    self.overflow.get_or_insert(doubt);
                    return;
                }
                self.count += 1;
                chosen.insert(*topic, answer);
                self.queue.push_back(chosen.clone());
            }
            chosen.insert(*topic, 0);
        }
    }
}

impl Readings {
    pub(crate) fn new(source: Source, calls: Calls, first: Reading) -> Self {
        let asked = first.asked;
        Self((!asked.is_empty()).then(|| Box::new(OpenFile { source, calls, asked })))
    }

    /// Looks for a reading that lacks the verdict of the recording's content. If there is none,
    /// that verdict is the verdict of the file.
    ///
    /// `holds` is the verdict of the content, and `check` gives that of another reading, or `None`
    /// if the budget runs out.
    pub fn doubt(
        &self,
        holds: bool,
        stop: Stop<'_>,
        check: &mut dyn FnMut(&Content, &Versions) -> Option<bool>,
    ) -> Option<Doubt> {
        let file = self.0.as_deref()?;
        let mut pending =
            Pending { queue: VecDeque::new(), count: 0, skips_stricter: !holds, overflow: None };
        pending.add(Chosen::new(), &file.asked);
        while let Some(chosen) = pending.queue.pop_front() {
            let mut reading = Reading { chosen, asked: BTreeMap::new() };
            let verdict = match interpret(&file.source, &mut file.calls.clone(), &mut reading, stop)
            {
                Ok(other) => check(&other.content, &other.versions),
                Err(error) if matches!(error.kind, ReadErrorKind::Stopped) => None,
                // The file is no history in this reading, so the reading is not what it means.
                Err(_) => Some(holds),
            };
            if verdict != Some(holds) {
                let doubt = describe(&reading.chosen, &reading.asked);
                return Some(Doubt { is_opposite: verdict.is_some(), ..doubt });
            }
            pending.add(reading.chosen, &reading.asked);
        }
        pending.overflow
    }
}

/// Describes the answers that are not the first ones.
fn describe(chosen: &Chosen, asked: &BTreeMap<Topic, Question>) -> Doubt {
    let changed = chosen.iter().filter(|(_, answer)| **answer > 0);
    let changed: Vec<(&Question, usize)> =
        changed.filter_map(|(topic, answer)| Some((asked.get(topic)?, *answer))).collect();
    let join = |text: fn(&(&Question, usize)) -> String, separator: &str| {
        changed.iter().map(text).collect::<Vec<_>>().join(separator)
    };
    Doubt {
        subject: join(|(question, _)| question.subject.clone(), ", and on "),
        first: join(|(question, _)| question.answers[0].clone(), " "),
        other: join(|(question, answer)| question.answers[*answer].clone(), " "),
        is_opposite: false,
    }
}
