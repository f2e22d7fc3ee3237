//! Lenient readers for the JSON values that client programs write.

use serde_json::Value;

/// A string without its quotes, or the JSON of another value. `None` for null.
pub(crate) fn text(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}
