//! Parses YAML into a tree of [`Node`]s, with aliases and merge keys (`<<`) resolved.
//!
//! Each node remembers its file and offset, even after several files have been merged. So an error
//! points at the right line, and a relative path starts at the right directory. The other modules
//! read the tree through the accessors of `Node`, whose errors already have a location.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::io::Read as _;
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, Once};
use std::time::Duration;
use std::{panic, thread};

use libyaml_safer::{Event, EventData, Mark, Parser, ScalarStyle};

use super::scalar;
use crate::{Diagnostic, Result};

/// The limits of a file, and of the copies that its anchors and aliases need.
const DEPTH_MAX: usize = 64;
const FILE_BYTES_MAX: u64 = 1 << 20;
const COPIED_BYTES_MAX: usize = 16 << 20;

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
    let mut text = String::new();
    let size = std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text))
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    if size as u64 > FILE_BYTES_MAX {
        let error = Diagnostic::new(format!("{} is larger than 1 MiB", path.display()));
        return Err(error.hint("move large values to files"));
    }
    // Without a byte order mark, the parser's offsets are offsets into this string.
    let text = text.trim_start_matches('\u{feff}').to_owned();
    let file = Arc::new(File { path: path.to_owned(), text, directory: directory.to_owned() });

    let mut open = Vec::new();
    // The items of the innermost open collection, or the documents if none is open.
    let mut items = Vec::new();
    let mut anchors = BTreeMap::<String, Node>::new();
    let mut copied_bytes = 0;
    for event in parse_events(&file)? {
        let location = SourceLocation {
            file: Arc::clone(&file),
            mark: event.start_mark,
            ..SourceLocation::default()
        };
        let mut node = Node { location, ..Node::default() };
        if open.len() > DEPTH_MAX || copied_bytes > COPIED_BYTES_MAX {
            return Err(node.error("the file is too complex").hint("use fewer aliases and levels"));
        }

        let anchor = match event.data {
            EventData::Scalar { anchor, tag, value, style, .. } => {
                node.tag = tag.unwrap_or_default();
                let is_string = style != ScalarStyle::Plain || node.tag.ends_with(":str");
                node.value = if is_string { Value::Text(value) } else { scalar::unquoted(&value) };
                anchor
            }
            EventData::Alias { anchor } => {
                let Some(original) = anchors.get(&anchor) else {
                    return Err(node.error("this anchor is not defined"));
                };
                node = original.clone();
                copied_bytes += node.size();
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
            copied_bytes += node.size();
            anchors.insert(anchor, node.clone());
        }
        items.push(node);
    }
    Ok(items)
}

/// Runs the YAML parser over a whole file.
fn parse_events(file: &Arc<File>) -> Result<Vec<Event>> {
    let invalid = |mark: Option<Mark>, problem: &str| {
        let location = SourceLocation {
            file: Arc::clone(file),
            mark: mark.unwrap_or_default(),
            ..SourceLocation::default()
        };
        location.locate(Diagnostic::new(problem).within("invalid YAML"))
    };

    let text = &file.text;
    let last_newline = if text.ends_with('\n') { "" } else { "\n" };
    let mut events = Vec::new();
    let parse = || {
        let mut parser = Parser::new();
        parser.set_input(text.as_bytes().chain(last_newline.as_bytes()));
        parser.try_for_each(|event| event.map(|event| events.push(event)))
    };
    match catch_quietly(parse) {
        Ok(Ok(())) => Ok(events),
        Ok(Err(error)) => Err(invalid(error.problem_mark(), error.problem())),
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
    inherited.extend(own);
    Ok(inherited)
}

impl Node {
    /// The memory that a copy of this tree takes, in bytes.
    fn size(&self) -> usize {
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
        Self { value, location: self.location.clone(), tag: self.tag.clone() }
    }

    pub(super) fn error(&self, message: impl Display) -> Diagnostic {
        self.location.locate(Diagnostic::new(message))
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
        // Go also accepts a fraction without a digit before its point, as in `.5s`.
        let mut text = String::new();
        for character in self.text()?.chars() {
            if character == '.' && !text.ends_with(|last: char| last.is_ascii_digit()) {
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

    /// Adds the files from which this tree was merged, and the `.env` that each of them may have.
    pub(super) fn collect_files(&self, files: &mut BTreeSet<PathBuf>) {
        let File { path, directory, .. } = &*self.location.file;
        // A node that a merge has created has no file.
        if path.is_absolute() && files.insert(path.clone()) {
            files.insert(directory.join(".env"));
        }
        match &self.value {
            Value::Null | Value::Text(_) => {}
            Value::List(items) => items.iter().for_each(|item| item.collect_files(files)),
            Value::Map(map) => map.values().for_each(|value| value.collect_files(files)),
        }
    }

    /// Resolves a path of the host that is written at this location.
    pub(super) fn absolute(&self, path: &str) -> PathBuf {
        match path.strip_prefix('~').zip(std::env::home_dir()) {
            Some((rest, home)) => clean(&home.join(rest.trim_start_matches('/'))),
            None => clean(&self.location.file.directory.join(path)),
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
