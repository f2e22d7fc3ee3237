//! Lenient readers for the JSON values that client programs write.

use serde_json::Value;

/// A string without its quotes, or the JSON of another value. `None` for null.
pub(crate) fn text(value: &Value) -> Option<String> {
    if value.is_null() {
        return None;
    }
    Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

/// Takes a field of an object. Go capitalizes the names of untagged fields, so both spellings count.
pub(crate) fn take_field(object: &mut Value, name: &str, capitalized: &str) -> Option<Value> {
    if let Some(value) = object.get_mut(name) {
        return Some(value.take());
    }
    object.get_mut(capitalized).map(Value::take)
}
