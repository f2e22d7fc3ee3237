//! YAML as a tree in which each value knows its place. Aliases and merge keys are resolved.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io::Read as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use libyaml_safer::{Event, EventData, Mark, Parser, ScalarStyle};

use crate::{Diagnostic, Result};

/// The limits of a file, with its aliases expanded.
const DEPTH_MAX: usize = 64;
const NODES_MAX: usize = 1 << 20;

const DURATION_MAX: Duration = Duration::from_secs(365 * 86_400);

#[derive(Default)]
struct File {
    path: PathBuf,
    text: String,
    /// Where its relative paths start.
    directory: PathBuf,
}

/// A position in a Compose file.
#[derive(Clone, Default)]
pub struct Place {
    file: Arc<File>,
    mark: Mark,
}

impl Place {
    /// Adds this position and its line to an error.
    #[must_use]
    pub fn locate(&self, error: Diagnostic) -> Diagnostic {
        let current_directory = std::env::current_dir().unwrap_or_default();
        let path = self.file.path.strip_prefix(current_directory).unwrap_or(&self.file.path);
        let offset = usize::try_from(self.mark.index).unwrap_or(usize::MAX);
        error.at(offset..offset).in_file(path, &self.file.text)
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Place").finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) value: Value,
    /// For the value of a key, this is the place of the key.
    pub(super) place: Place,
    /// Such as `!reset`.
    pub(super) tag: String,
}

#[derive(Clone, Debug, Default)]
pub(super) enum Value {
    #[default]
    Null,
    /// Also a number or a Boolean.
    Text(String),
    List(Vec<Node>),
    Map(Map),
}

pub(super) type Map = BTreeMap<String, Node>;

/// The documents of a file.
pub(super) fn read(path: &Path, directory: &Path) -> Result<Vec<Node>> {
    let text = std::fs::read_to_string(path);
    let text =
        text.map_err(|error| Diagnostic::new(format!("cannot read {}: {error}", path.display())))?;
    // Without a byte order mark, the parser's offsets are offsets into this string.
    let text = text.trim_start_matches('\u{feff}').to_owned();
    let file = Arc::new(File { path: path.to_owned(), text, directory: directory.to_owned() });
    let place = |mark| Place { file: Arc::clone(&file), mark };
    // For each open collection: the node, its anchor, and the items before it.
    let (mut open, mut items) = (Vec::<(Node, Option<String>, Vec<Node>)>::new(), Vec::new());
    let (mut anchors, mut count) = (BTreeMap::<String, Node>::new(), 0);
    for event in events(&file.text).map_err(|(mark, problem)| {
        place(mark).locate(Diagnostic::new(problem).within("invalid YAML"))
    })? {
        let mut node = Node { place: place(event.start_mark), ..Node::default() };
        let anchor = match event.data {
            _ if open.len() > DEPTH_MAX || count > NODES_MAX => {
                return Err(node.error("the file is too complex"));
            }
            EventData::Scalar { anchor, tag, value, style, .. } => {
                node.tag.extend(tag);
                let is_plain = style == ScalarStyle::Plain && !node.tag.ends_with(":str");
                node.value = if is_plain { plain(&value) } else { Value::Text(value) };
                anchor
            }
            EventData::Alias { anchor } => {
                node = anchors
                    .get(&anchor)
                    .ok_or_else(|| node.error("no earlier value has this anchor"))?
                    .clone();
                count += node.size();
                None
            }
            EventData::SequenceStart { anchor, tag, .. }
            | EventData::MappingStart { anchor, tag, .. } => {
                node.tag.extend(tag);
                open.push((node, anchor, std::mem::take(&mut items)));
                continue;
            }
            end @ (EventData::SequenceEnd | EventData::MappingEnd) => {
                let (start, anchor, outer) = open.pop().expect("the parser balances its events");
                let inner = std::mem::replace(&mut items, outer);
                let value = if end == EventData::SequenceEnd {
                    Value::List(inner)
                } else {
                    Value::Map(pair(inner)?)
                };
                node = Node { value, ..start };
                anchor
            }
            EventData::StreamStart { .. }
            | EventData::StreamEnd
            | EventData::DocumentStart { .. }
            | EventData::DocumentEnd { .. } => continue,
        };
        anchors.extend(anchor.map(|anchor| (anchor, node.clone())));
        items.push(node);
    }
    Ok(items)
}

/// All events, or the first mistake.
fn events(text: &str) -> std::result::Result<Vec<Event>, (Mark, &'static str)> {
    let mut parser = Parser::new();
    let last_newline = if text.ends_with('\n') { "" } else { "\n" };
    parser.set_input(text.as_bytes().chain(last_newline.as_bytes()));
    let mut events = Vec::new();
    let parse = || parser.try_for_each(|event| event.map(|event| events.push(event)));
    match catch_unwind(AssertUnwindSafe(parse)) {
        Ok(Ok(())) => Ok(events),
        Ok(Err(error)) => Err((error.problem_mark().unwrap_or_default(), error.problem())),
        Err(_) => Err((
            events.last().map(|event| event.end_mark).unwrap_or_default(),
            "cannot read what follows",
        )),
    }
}

/// A scalar without quotes. Compose parses numbers and prints them again, so `1.10` becomes `1.1`.
fn plain(text: &str) -> Value {
    let digits = text.replace('_', "");
    let radixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let integer = |(prefix, radix)| {
        let rest =
            digits.strip_prefix(prefix).filter(|rest| radix == 10 || !rest.contains(['-', '+']))?;
        i128::from_str_radix(rest, radix).ok()
    };
    Value::Text(match text {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "True" | "TRUE" | "False" | "FALSE" => text.to_ascii_lowercase(),
        _ if !text.starts_with(|it: char| it.is_ascii_digit() || "+-.".contains(it)) => {
            text.to_owned()
        }
        _ if let Some(number) = radixes.into_iter().find_map(integer) => number.to_string(),
        _ if let Ok(number) = digits.parse::<f64>()
            && number.is_finite() =>
        {
            number.to_string()
        }
        _ => text.to_owned(),
    })
}

/// Turns alternating keys and values into a mapping.
fn pair(items: Vec<Node>) -> Result<Map> {
    let (mut items, mut own, mut inherited) = (items.into_iter(), Map::new(), Map::new());
    while let (Some(key), Some(value)) = (items.next(), items.next()) {
        let name = key.text()?.to_owned();
        if name == "<<" {
            for base in value.items().iter().rev() {
                inherited.extend(base.map()?.clone());
            }
        } else if own.insert(name, Node { place: key.place.clone(), ..value }).is_some() {
            return Err(key.error("this key appears twice").hint("remove one"));
        }
    }
    inherited.extend(own);
    Ok(inherited)
}

impl Node {
    fn size(&self) -> usize {
        1 + match &self.value {
            Value::Null | Value::Text(_) => 0,
            Value::List(items) => items.iter().map(Self::size).sum(),
            Value::Map(map) => map.values().map(Self::size).sum(),
        }
    }

    /// Another value at the same place.
    pub(super) fn with(&self, value: Value) -> Self {
        Self { value, place: self.place.clone(), tag: self.tag.clone() }
    }

    pub(super) fn error(&self, message: impl Display) -> Diagnostic {
        self.place.locate(Diagnostic::new(message))
    }

    pub(super) const fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    /// The value of a key, unless it is null.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        self.map().ok()?.get(key).filter(|node| !node.is_null())
    }

    pub(super) fn require(&self, key: &str) -> Result<&Self> {
        self.get(key).ok_or_else(|| self.error(format!("`{key}` is missing")))
    }

    /// Converts the value of a key, if there is one.
    pub(super) fn read<'a, T>(
        &'a self,
        key: &str,
        convert: fn(&'a Self) -> Result<T>,
    ) -> Result<Option<T>> {
        self.get(key).map(convert).transpose()
    }

    /// The items of the list under a key.
    pub(super) fn list(&self, key: &str) -> &[Self] {
        self.get(key).map_or(&[], Self::items)
    }

    /// The mapping under a key.
    pub(super) fn table(&self, key: &str) -> Result<&Map> {
        self.get(key).map_or(Ok(const { &Map::new() }), Self::map)
    }

    pub(super) fn strings(&self, key: &str) -> Result<Vec<String>> {
        self.list(key).iter().map(Self::string).collect()
    }

    /// Whether a key is true.
    pub(super) fn has(&self, key: &str) -> Result<bool> {
        Ok(self.read(key, Self::flag)? == Some(true))
    }

    /// The items of a list. Any other value is the only item.
    pub(super) fn items(&self) -> &[Self] {
        if let Value::List(items) = &self.value { items } else { std::slice::from_ref(self) }
    }

    pub(super) fn map(&self) -> Result<&Map> {
        match &self.value {
            Value::Map(map) => Ok(map),
            Value::Null => Ok(const { &Map::new() }),
            Value::Text(_) | Value::List(_) => Err(self.error("expected a mapping")),
        }
    }

    pub(super) fn text(&self) -> Result<&str> {
        if let Value::Text(text) = &self.value {
            Ok(text)
        } else {
            Err(self.error("expected a string"))
        }
    }

    pub(super) fn string(&self) -> Result<String> {
        self.text().map(str::to_owned)
    }

    pub(super) fn number<T: FromStr>(&self) -> Result<T> {
        self.text()?.parse().map_err(|_| self.error("this number is invalid or too large"))
    }

    pub(super) fn flag(&self) -> Result<bool> {
        match &*self.text()?.to_ascii_lowercase() {
            "true" | "yes" | "y" | "on" => Ok(true),
            "false" | "no" | "n" | "off" => Ok(false),
            _ => Err(self.error("expected `true` or `false`")),
        }
    }

    /// A duration in nanoseconds.
    pub(super) fn duration(&self) -> Result<u64> {
        let duration =
            humantime::parse_duration(self.text()?).ok().filter(|it| *it <= DURATION_MAX);
        let nanos = duration.and_then(|duration| duration.as_nanos().try_into().ok());
        nanos.ok_or_else(|| self.error("expected a duration such as `1m30s`"))
    }

    pub(super) fn path(&self) -> Result<PathBuf> {
        self.text().map(|path| self.absolute(path))
    }

    /// Resolves a path of the host that is written at this place.
    pub(super) fn absolute(&self, path: &str) -> PathBuf {
        match path.strip_prefix('~').zip(std::env::home_dir()) {
            Some((rest, home)) => clean(&home.join(rest.trim_start_matches('/'))),
            None => clean(&self.place.file.directory.join(path)),
        }
    }
}

/// An absolute path without `.` and `..`.
pub(super) fn clean(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            clean.pop();
        } else {
            clean.push(component);
        }
    }
    clean
}
