//! Turns the calls of a file into the history of their model.

use super::context::Context;
use super::names::Names;
use super::{counter, lock, objects, prepare, recognize, store, transactions, workloads};
use crate::delivery::Promise;
use crate::read::calls::call::{Calls, Gap};
use crate::read::content::{Content, FailedWrite, Versions};
use crate::read::error::{ReadError, ReadErrorKind, shorten};
use crate::read::options::{Assumption, Compare, Initial, ModelName, ReadOptions, Stop};
use crate::read::questions::{Reading, Topic};
use crate::read::values::parser::parse_argument;
use crate::read::values::spelling::{Spelling, short, spell};
use crate::read::values::tape::{Node, Tape};
use std::collections::BTreeMap;

/// The values of a file, and what the caller says about it.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) tape: Tape,
    options: ReadOptions,
    /// The first value that the caller states.
    initial: Option<Node>,
}

impl Source {
    pub(crate) fn new(mut tape: Tape, options: &ReadOptions) -> Result<Self, ReadError> {
        let initial = match &options.initial {
            Initial::Value(text) => Some(parse_argument(text, &mut tape).map_err(|_| {
                ReadErrorKind::invalid("the history has too many values", "Split it.").at(1)
            })?),
            Initial::Unknown | Initial::Absent => None,
        };
        Ok(Self { tape, options: options.clone(), initial })
    }
}

/// What a file says under one reading.
#[derive(Debug)]
pub(crate) struct Interpretation {
    pub(crate) content: Content,
    /// The model, such as `a queue`.
    pub(crate) model: &'static str,
    pub(crate) notes: Vec<String>,
    pub(crate) failed: Vec<FailedWrite>,
    pub(crate) versions: Versions,
    pub(crate) processes: BTreeMap<u64, String>,
}

impl Interpretation {
    fn new(model: &'static str, content: Content) -> Self {
        let (notes, failed, versions, processes) = Default::default();
        Self { content, model, notes, failed, versions, processes }
    }
}

/// Reads calls as a history. `reading` answers the open questions, and learns which ones came up.
///
/// The calls are changed. If [`Calls::is_settled`] held, they can still be read in other ways.
pub(crate) fn interpret(
    source: &Source,
    file: &mut Calls,
    reading: &mut Reading,
    stop: Stop<'_>,
) -> Result<Interpretation, ReadError> {
    let Source { tape, options, initial } = source;
    let model = settle(tape, file, options, reading)?;
    let is_text = model == ModelName::Store && store::has_appends(tape, &file.calls);
    let mut spelling = match options.compare {
        Compare::Text if !is_text => Spelling::Numeric,
        Compare::Text | Compare::Typed => Spelling::Plain,
    };
    let mut key_spelling = Spelling::Plain;
    let mut notes = std::mem::take(&mut file.notes);
    loop {
        let mut context = Context {
            tape,
            file,
            options,
            initial: *initial,
            reading,
            names: Names::new(tape, key_spelling, spelling),
            notes: Vec::new(),
            quoted_number: None,
            ignored_reads: 0,
        };
        let found = convert(&mut context, model, stop)?;
        let both = |nodes: [Node; 2]| {
            let [one, two] = nodes.map(|node| shorten(&spell(tape, node, Spelling::Exact)));
            format!("{} and {}", (&one).max(&two), (&one).min(&two))
        };
        let [keys, values] = context.names.twins().map(|twins| twins.map(both));
        if let (Some(both), Spelling::Plain, false) = (&values, spelling, is_text) {
            notes.push(format!(
                "{both} are different values. If the store converts them, use --compare text"
            ));
            spelling = Spelling::Exact;
            continue;
        }
        if let (Some(both), Spelling::Plain) = (&keys, key_spelling)
            && are_keys_typed(&mut context, model, both)
        {
            key_spelling = Spelling::Exact;
            continue;
        }
        notes.extend(keys.map(|both| format!("{both} are the same key")));
        notes.extend(values.map(|both| format!("{both} are the same value")));
        let quoted = context.quoted_number.map(|node| short(tape, node));
        notes.extend(quoted.map(|text| format!("strings such as {text:?} count as numbers")));
        if context.ignored_reads > 0 {
            notes.push(format!("reads of nil are ignored ({} of them)", context.ignored_reads));
        }
        notes.append(&mut context.notes);
        return Ok(Interpretation { notes, processes: file.processes.names.clone(), ..found });
    }
}

/// Whether two keys that differ only in their types are different keys. `both` names them.
fn are_keys_typed(context: &mut Context<'_>, model: ModelName, both: &str) -> bool {
    let assumed = &context.options.assumptions;
    if assumed.contains(&Assumption::TypedKeys) {
        return true;
    }
    // These models have their keys in maps too, where JSON allows only strings.
    let has_maps = matches!(model, ModelName::Bank | ModelName::Log);
    let is_text =
        context.options.compare == Compare::Text || assumed.contains(&Assumption::TextKeys);
    let subject = format!("whether {both} are the same key");
    let answers = ["--assume text-keys", "--assume typed-keys"];
    !has_maps && !is_text && context.reading.is_second(Topic::Keys, subject, answers)
}

/// Finds the model, and leaves each call with one key, input, output and outcome.
fn settle(
    tape: &Tape,
    file: &mut Calls,
    options: &ReadOptions,
    reading: &mut Reading,
) -> Result<ModelName, ReadError> {
    let assumed = &options.assumptions;
    if file.has_events {
        if prepare::are_keyed(tape, &file.calls, assumed, reading) {
            file.calls.iter_mut().for_each(|call| prepare::split_key(tape, call));
        }
        prepare::settle_outputs(tape, &mut file.calls, assumed, reading);
    } else if options.model != Some(ModelName::Log) {
        prepare::take_values_as_outputs(tape, &mut file.calls);
    }
    let recognized = || recognize::model(tape, &file.calls, &mut file.notes);
    let model = options.model.map_or_else(recognized, Ok)?;
    prepare::settle_outcomes(file, model, reading);
    // A write to a log or to a watched store returns its offset.
    if file.has_events && !matches!(model, ModelName::Log | ModelName::Watches) {
        prepare::settle_inputs(tape, &mut file.calls, model, assumed, reading)?;
    }
    file.separate();

    let has_sessions = model == ModelName::Transactions && file.gap.is_some();
    if let Some(Gap::Files(line)) = file.gap
        && !has_sessions
        && model != ModelName::UniqueIds
    {
        let problem = "the files have no times, so nothing shows how they overlap";
        let remedy = "Add times, or use --order lines if each file continues the one before.";
        return Err(ReadErrorKind::invalid(problem, remedy).at(line));
    }
    if !file.has_times && !has_sessions && options.order.is_none() {
        file.notes.push("the file has no times, so its lines are in the order of time".to_owned());
    }
    Ok(model)
}

fn convert(
    context: &mut Context<'_>,
    model: ModelName,
    stop: Stop<'_>,
) -> Result<Interpretation, ReadError> {
    let may_repeat = context.options.delivery == Promise::AtLeastOnce;
    if may_repeat && !matches!(model, ModelName::Queue | ModelName::Bag) {
        return Err(ReadErrorKind::invalid("--delivery needs a queue", "Leave it out.").at(1));
    }
    let (words, content) = match model {
        ModelName::Store => {
            let (content, failed, versions) = store::read(context)?;
            return Ok(Interpretation {
                failed,
                versions,
                ..Interpretation::new("registers", content)
            });
        }
        ModelName::Transactions => ("transactions", transactions::read(context, stop)?),
        ModelName::Queue if !may_repeat => ("a queue", objects::queue(context)?),
        ModelName::Queue | ModelName::Bag => ("a queue without an order", workloads::bag(context)?),
        ModelName::Stack => ("a stack", objects::stack(context)?),
        ModelName::Lock | ModelName::Mutex => ("a lock", lock::read(context)?),
        ModelName::Set => ("a set", objects::set(context)?),
        ModelName::Counter => ("a counter", counter::read(context)?),
        ModelName::Bank => ("bank accounts", objects::bank(context)?),
        ModelName::EventualSet => ("a set", workloads::set(context)?),
        ModelName::EventualCounter => ("a counter", workloads::counter(context)?),
        ModelName::UniqueIds => ("ids", workloads::ids(context)?),
        ModelName::Log => ("logs with offsets", workloads::logs(context)?),
        ModelName::Watches => ("watches", workloads::watches(context)?),
    };
    Ok(Interpretation::new(words, content))
}
