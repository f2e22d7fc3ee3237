//! Parses YAML into a tree of [`Node`]s, with aliases and merge keys (`<<`) resolved.
//!
//! Each node remembers its file and offset, even after several files have been merged. So an error
//! points at the right line, and a relative path starts at the right directory. The other modules
//! read the tree through the accessors of `Node`, whose errors already have a location.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io::Read as _;
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, Once};
use std::time::Duration;
use std::{panic, thread};

use libyaml_safer::{Event, EventData, Mark, Parser, ScalarStyle};

use super::limits::{self, DEPTH_MAX, MEMORY_BYTES_MAX};
use super::variables::Variables;
use super::{scalar, text};
use crate::{Diagnostic, Result};

/// Even the smallest `BTreeMap` allocates room for eleven entries.
const MAP_BYTES: usize = 11 * size_of::<(String, Node)>();

const DURATION_MAX: Duration = Duration::from_secs(365 * 86_400);

#[derive(Default)]
struct File {
    path: PathBuf,
    text: String,
    /// Where the file's relative paths start.
    directory: PathBuf,
}

/// A position in a Compose file.
#[derive(Clone, Default)]
pub struct SourceLocation {
    file: Arc<File>,
    mark: Mark,
    /// A variable in the value here that is not set. It is the likely cause of any error.
    pub(super) unset: Option<Arc<str>>,
    /// The variables that the value here has taken, with their values.
    pub(super) inputs: Arc<[(String, String)]>,
}

impl SourceLocation {
    /// Adds this position and its line to an error.
    #[must_use]
    pub fn locate(&self, mut error: Diagnostic) -> Diagnostic {
        if let Some(name) = &self.unset {
            error.message += &format!(": the variable {name} is not set");
            error = error.hint("export it, add it to `.env`, or set `env_file` in protosim.toml");
        }
        let current_directory = std::env::current_dir().unwrap_or_default();
        let path = self.file.path.strip_prefix(current_directory).unwrap_or(&self.file.path);
        let offset = usize::try_from(self.mark.index).unwrap_or(usize::MAX);
        error.at(offset..offset).in_file(path, &self.file.text)
    }
}

impl fmt::Debug for SourceLocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SourceLocation").finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) value: Value,
    /// For the value of a key, this is the location of the key.
    pub(super) location: SourceLocation,
    /// The YAML tag, such as `!reset`, or an empty string.
    pub(super) tag: String,
    /// Whether the value is written as a number, without quotes.
    pub(super) is_number: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) enum Value {
    #[default]
    Null,
    /// A string, a number or a Boolean.
    Text(String),
    List(Vec<Node>),
    Map(Map),
}

pub(super) type Map = BTreeMap<String, Node>;

/// A list or a mapping whose end the parser has not reached yet.
struct OpenCollection {
    node: Node,
    anchor: Option<String>,
    /// The items of the enclosing collection that precede this one.
    siblings: Vec<Node>,
}

/// Parses the documents of a file. Relative paths in them start at `directory`.
pub(super) fn read(path: &Path, directory: &Path) -> Result<Vec<Node>> {
    let text = text::read(path)?;
    let file = Arc::new(File { path: path.to_owned(), text, directory: directory.to_owned() });

    let mut open = Vec::new();
    // The items of the innermost open collection, or the documents if none is open.
    let mut items = Vec::new();
    let mut anchors = BTreeMap::<String, Node>::new();
    let mut copied_bytes = 0;
    let mut copy = |original: &Node, location: &SourceLocation| {
        copied_bytes += original.size();
        if copied_bytes > MEMORY_BYTES_MAX {
            let error = limits::exceeded_bytes("with its aliases, the file", MEMORY_BYTES_MAX);
            return Err(location.locate(error.hint("move shared variables to an `env_file`")));
        }
        Ok(original.clone())
    };
    for event in parse_events(&file)? {
        let location = SourceLocation {
            file: Arc::clone(&file),
            mark: event.start_mark,
            ..SourceLocation::default()
        };
        let mut node = Node { location, ..Node::default() };
        let anchor = match event.data {
            EventData::Scalar { anchor, tag, value, style, .. } => {
                node.tag = tag.unwrap_or_default();
                scalar::resolve(&mut node, value, style == ScalarStyle::Plain)?;
                anchor
            }
            EventData::Alias { anchor } => {
                let Some(original) = anchors.get(&anchor) else {
                    return Err(node.error("this anchor is not defined"));
                };
                if open.len() + original.height() > DEPTH_MAX {
                    return Err(node.location.locate(too_deep()));
                }
                node = copy(original, &node.location)?;
                None
            }
            EventData::SequenceStart { anchor, tag, .. }
            | EventData::MappingStart { anchor, tag, .. } => {
                node.tag = tag.unwrap_or_default();
                open.push(OpenCollection { node, anchor, siblings: std::mem::take(&mut items) });
                continue;
            }
            end @ (EventData::SequenceEnd | EventData::MappingEnd) => {
                let collection = open.pop().expect("the parser balances its events");
                let children = std::mem::replace(&mut items, collection.siblings);
                node = collection.node;
                node.value = if end == EventData::SequenceEnd {
                    Value::List(children)
                } else {
                    Value::Map(build_map(children)?)
                };
                collection.anchor
            }
            EventData::StreamStart { .. }
            | EventData::StreamEnd
            | EventData::DocumentStart { .. }
            | EventData::DocumentEnd { .. } => continue,
        };
        if let Some(anchor) = anchor {
            anchors.insert(anchor, copy(&node, &node.location)?);
        }
        items.push(node);
    }
    Ok(items)
}

fn too_deep() -> Diagnostic {
    limits::exceeded("the nesting of lists and mappings", DEPTH_MAX)
}

/// Runs the YAML parser over a whole file.
fn parse_events(file: &Arc<File>) -> Result<Vec<Event>> {
    let locate = |mark: Option<Mark>, error| {
        SourceLocation {
            file: Arc::clone(file),
            mark: mark.unwrap_or_default(),
            ..SourceLocation::default()
        }
        .locate(error)
    };
    let invalid =
        |mark, problem: &str| locate(mark, Diagnostic::new(problem).within("invalid YAML"));

    let text = &file.text;
    let last_newline = if text.ends_with('\n') { "" } else { "\n" };
    let mut events = Vec::new();
    let parse = || {
        let mut parser = Parser::new();
        parser.set_input(text.as_bytes().chain(last_newline.as_bytes()));
        let mut depth = 0;
        for event in parser {
            let event = event.map_err(|error| invalid(error.problem_mark(), error.problem()))?;
            if let EventData::SequenceStart { .. } | EventData::MappingStart { .. } = event.data {
                depth += 1;
            } else if let EventData::SequenceEnd | EventData::MappingEnd = event.data {
                depth -= 1;
            }
            // The parser's time for each token grows with the depth, so it must stop here.
            if depth > DEPTH_MAX {
                return Err(locate(Some(event.start_mark), too_deep()));
            }
            events.push(event);
        }
        Ok(())
    };
    match catch_quietly(parse) {
        Ok(result) => result.map(|()| events),
        Err(_) => {
            Err(invalid(events.last().map(|event| event.end_mark), "cannot read what follows"))
        }
    }
}

/// The parser panics on some invalid files. This catches that without the usual message.
fn catch_quietly<T: Send>(work: impl FnOnce() -> T + Send) -> thread::Result<T> {
    const THREAD: &str = "yaml-parser";
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if thread::current().name() != Some(THREAD) {
                previous(info);
            }
        }));
    });
    thread::scope(|scope| {
        let thread = thread::Builder::new().name(THREAD.to_owned()).spawn_scoped(scope, work);
        thread.expect("a thread can start").join()
    })
}

/// Turns alternating keys and values into a mapping.
fn build_map(items: Vec<Node>) -> Result<Map> {
    let mut items = items.into_iter();
    let mut own = Map::new();
    let mut inherited = Map::new();
    while let (Some(key), Some(value)) = (items.next(), items.next()) {
        let name = key.text()?.to_owned();
        if name == "<<" {
            // Earlier bases override later ones, and the mapping's own keys override all of them.
            for base in value.items().iter().rev() {
                inherited.extend(base.map()?.clone());
            }
        } else if own.insert(name, Node { location: key.location.clone(), ..value }).is_some() {
            return Err(key.error("this key appears twice").hint("remove one"));
        }
    }
    for (name, node) in own {
        match inherited.get_mut(&name) {
            // `!reset` discards what other files say, but not what `<<` brings into this one.
            Some(value) if node.is_reset() && !value.is_reset() => {
                Node::OVERRIDE.clone_into(&mut value.tag);
            }
            Some(_) | None => drop(inherited.insert(name, node)),
        }
    }
    Ok(inherited)
}

impl Node {
    pub(super) const OVERRIDE: &str = "!override";

    pub(super) fn is_reset(&self) -> bool {
        self.tag == "!reset"
    }

    /// The number of nested collections in this tree.
    fn height(&self) -> usize {
        match &self.value {
            Value::Null | Value::Text(_) => 0,
            Value::List(items) => 1 + items.iter().map(Self::height).max().unwrap_or(0),
            Value::Map(map) => 1 + map.values().map(Self::height).max().unwrap_or(0),
        }
    }

    /// The memory that a copy of this tree takes, in bytes.
    pub(super) fn size(&self) -> usize {
        let contents = match &self.value {
            Value::Null => 0,
            Value::Text(text) => text.len(),
            Value::List(items) => items.iter().map(Self::size).sum(),
            Value::Map(map) => {
                MAP_BYTES + map.iter().map(|(key, value)| key.len() + value.size()).sum::<usize>()
            }
        };
        size_of::<Self>() + self.tag.len() + contents
    }

    /// Another value at the same location.
    pub(super) fn with_value(&self, value: Value) -> Self {
        Self { value, location: self.location.clone(), ..Self::default() }
    }

    pub(super) fn with_text(&self, text: &str) -> Self {
        self.with_value(Value::Text(text.to_owned()))
    }

    pub(super) fn error(&self, message: impl Display) -> Diagnostic {
        self.location.locate(Diagnostic::new(message))
    }

    pub(super) const fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    /// The value of a key, unless it is null.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        self.as_map()?.get(key).filter(|node| !node.is_null())
    }

    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        if let Value::Map(map) = &mut self.value { map.get_mut(key) } else { None }
    }

    /// The entries of a mapping. Any other value has none.
    pub(super) fn entries_mut(&mut self) -> impl Iterator<Item = (&String, &mut Self)> {
        let map = if let Value::Map(map) = &mut self.value { Some(map) } else { None };
        map.into_iter().flatten()
    }

    /// Like [`Self::map`], but without the cost of an error, which has a copy of the file.
    pub(super) const fn as_map(&self) -> Option<&Map> {
        if let Value::Map(map) = &self.value { Some(map) } else { None }
    }

    /// Like [`Self::text`], but without the cost of an error.
    pub(super) fn as_text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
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
    pub(super) fn is_true(&self, key: &str) -> Result<bool> {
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
        self.as_text().ok_or_else(|| self.error("expected a string"))
    }

    pub(super) fn string(&self) -> Result<String> {
        self.text().map(str::to_owned)
    }

    /// The value of the key `name`. If that is null, the variable with this name supplies it.
    pub(super) fn string_or_variable(
        &self,
        name: &str,
        variables: &Variables,
    ) -> Result<Option<String>> {
        if self.is_null() { Ok(variables.get(name).cloned()) } else { self.string().map(Some) }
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
        // Go also accepts a point with a digit on only one side, as in `.5s`.
        let mut text = String::new();
        for character in self.text()?.chars() {
            let lacks_whole =
                character == '.' && !text.ends_with(|last: char| last.is_ascii_digit());
            let lacks_fraction = text.ends_with('.') && !character.is_ascii_digit();
            if lacks_whole || lacks_fraction {
                text.push('0');
            }
            text.push(character);
        }
        let duration =
            humantime::parse_duration(&text).ok().filter(|duration| *duration <= DURATION_MAX);
        let nanos = duration.and_then(|duration| duration.as_nanos().try_into().ok());
        nanos.ok_or_else(|| self.error("expected a duration such as `1m30s`"))
    }

    pub(super) fn path(&self) -> Result<PathBuf> {
        self.text().map(|path| self.absolute(path))
    }

    /// Where the relative paths at this location start.
    pub(super) fn directory(&self) -> &Path {
        &self.location.file.directory
    }

    /// Resolves a path of the host that is written at this location.
    pub(super) fn absolute(&self, path: &str) -> PathBuf {
        match path.strip_prefix('~').zip(std::env::home_dir()) {
            Some((rest, home)) => clean(&home.join(rest.trim_start_matches('/'))),
            None => clean(&self.directory().join(path)),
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
