//! The rules by which one YAML tree overrides another.
//!
//! Override files, `extends` and `include` all follow these rules. The services in both trees must
//! have their canonical form, and the tags of the overriding tree are applied beforehand, as
//! [`Removals`].

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use super::yaml::{Node, Value};

/// The kinds of values that have rules of their own, or contain such values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Document,
    Services,
    Service,
    Build,
    HealthCheck,
    /// The mapping `environment` or `args`.
    Variables,
    /// A command or a variable, which even null replaces.
    Replaced,
    /// The list `env_file`, in which a repeated file keeps its first position.
    EnvFiles,
    /// A list of mounts. The reader of the list lets the last mount for a path win.
    Mounts,
    Other,
}

impl Kind {
    fn of_child(self, key: &str) -> Self {
        match (self, key) {
            (Self::Document, "services") => Self::Services,
            (Self::Services, _) => Self::Service,
            (Self::Service, "build") => Self::Build,
            (Self::Service, "healthcheck") => Self::HealthCheck,
            (Self::Service, "env_file") => Self::EnvFiles,
            (Self::Service, "configs" | "secrets" | "tmpfs" | "volumes") => Self::Mounts,
            (Self::Service, "environment") | (Self::Build, "args") => Self::Variables,
            (Self::Service, "command" | "entrypoint")
            | (Self::HealthCheck, "test")
            | (Self::Variables, _) => Self::Replaced,
            _ => Self::Other,
        }
    }
}

/// Merges mappings key by key, and appends lists. Any other value replaces the earlier one, unless
/// it is null.
pub(super) fn merge(base: &mut Node, mut overlay: Node, kind: Kind) {
    match (&mut base.value, &mut overlay.value) {
        _ if kind == Kind::Replaced => *base = overlay,
        (Value::Map(base), Value::Map(overlay)) => {
            for (key, node) in std::mem::take(overlay) {
                let kind = kind.of_child(&key);
                merge(base.entry(key).or_default(), node, kind);
            }
        }
        (Value::List(base), Value::List(overlay)) => base.append(overlay),
        (Value::Text(_) | Value::List(_) | Value::Map(_), Value::Null) => {}
        _ => *base = overlay,
    }
}

/// Removes the repeated items from the lists of a tree. Doing this after each [`merge`] would have
/// the same result, but take quadratic time.
pub(super) fn remove_repeats(node: &mut Node, kind: Kind) {
    match &mut node.value {
        _ if matches!(kind, Kind::Replaced | Kind::Mounts) => {}
        Value::Null | Value::Text(_) => {}
        Value::List(items) if kind == Kind::EnvFiles => remove_repeated_files(items),
        Value::List(items) => {
            let mut seen = BTreeSet::new();
            items.retain(|item| item.as_text().is_none_or(|text| seen.insert(text.to_owned())));
        }
        Value::Map(map) => {
            for (key, value) in map {
                remove_repeats(value, kind.of_child(key));
            }
        }
    }
}

/// Keeps one item for each file in an `env_file` list: the last one, at the position of the first.
/// Compose compares paths as they are written, so `./a` and `a` are two files.
fn remove_repeated_files(items: &mut Vec<Node>) {
    let mut positions = BTreeMap::<OsString, usize>::new();
    for item in std::mem::take(items) {
        let path = item.get("path").unwrap_or(&item);
        let key = path.directory().join(path.as_text().unwrap_or_default()).into_os_string();
        let position = *positions.entry(key).or_insert(items.len());
        match items.get_mut(position) {
            Some(earlier) => *earlier = item,
            None => items.push(item),
        }
    }
}

/// The keys that have the tag `!reset` or `!override` in a file. Both tags discard the value that
/// the key has in the trees that the file overrides.
#[derive(Default)]
pub(super) struct Removals {
    is_tagged: bool,
    children: BTreeMap<String, Self>,
}

impl Removals {
    /// Finds the tags below a node, and deletes the values that have `!reset`.
    pub(super) fn take_from(node: &mut Node) -> Self {
        let mut children = BTreeMap::new();
        match &mut node.value {
            Value::Null | Value::Text(_) => {}
            Value::List(items) => {
                items.retain(|item| !item.is_reset());
                for item in items {
                    Self::take_from(item);
                }
            }
            Value::Map(map) => map.retain(|key, value| {
                let removals = Self::take_from(value);
                if removals.is_tagged || !removals.children.is_empty() {
                    children.insert(key.clone(), removals);
                }
                !value.is_reset()
            }),
        }
        Self { is_tagged: node.is_reset() || node.tag == Node::OVERRIDE, children }
    }

    pub(super) fn below(&self, key: &str) -> Option<&Self> {
        self.children.get(key)
    }

    pub(super) fn apply(&self, base: &mut Node) {
        let Value::Map(map) = &mut base.value else { return };
        for (key, removals) in &self.children {
            if removals.is_tagged {
                map.remove(key);
            } else if let Some(value) = map.get_mut(key) {
                removals.apply(value);
            }
        }
    }
}
