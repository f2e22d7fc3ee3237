//! The key from which the scheduler derives a step's random choices, such as which backup to crash.
//!
//! The key is a hash of the step's action rather than its index, so that removing one step leaves
//! the choices of all others unchanged. Every recorded seed and stored scenario depends on it, so
//! the hashed text is frozen: it is the action's JSON, with a fixed spelling for a few faults. If
//! you rename a fault or one of its fields, add the old spelling here.

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use crate::engine::{Kinds, Span};

/// How the JSON of an action begins today, and how its frozen text begins.
const FROZEN_PREFIXES: [(&str, &str); 4] = [
    (POWER_LOSS, r#"{"power-loss":{"nodes":"#),
    (r#"{"bit-rot":"#, r#"{"decay":"#),
    (r#"{"delay-packet":"#, r#"{"delay":"#),
    (r#"{"wait":{"#, r#"{"restart":{"node":"subject""#),
];

const POWER_LOSS: &str = r#"{"power-loss":{"node":"#;

/// The key of `action`, in a system with these kinds of messages, events and disk zones.
pub(super) fn random_key(action: &impl Serialize, kinds: Kinds) -> u64 {
    // An action that cannot be serialized is in no file. All such actions share one key.
    let Ok(json) = serde_json::to_string(action) else { return 0 };
    xxh3_64(frozen_text(json, !kinds.zones.is_empty()).as_bytes())
}

fn frozen_text(json: String, has_disk_zones: bool) -> String {
    // Linux machines, which have files instead of zones, called a single power loss `crash`.
    if !has_disk_zones
        && let Some(target) = json.strip_prefix(POWER_LOSS)
        && !target.starts_with(r#""replicas""#)
    {
        return format!(r#"{{"crash":{{"node":{target}"#);
    }

    for (current, frozen) in FROZEN_PREFIXES {
        if let Some(rest) = json.strip_prefix(current) {
            return with_integer_durations(format!("{frozen}{rest}"));
        }
    }
    with_integer_durations(json)
}

/// Replaces each JSON string such as `"1.5ms"` with `"1500us"`.
fn with_integer_durations(json: String) -> String {
    if !json.contains('.') {
        return json;
    }
    let pieces = json.split('"').map(|piece| match piece.parse::<Span>() {
        Ok(span) => span.to_integer_string(),
        Err(_) => piece.to_owned(),
    });
    pieces.collect::<Vec<_>>().join("\"")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::{Fault, Selector};

    #[test]
    fn hashed_text_keeps_the_old_spelling() {
        let node = || Selector::new("leader");
        let by = Span::from_us(1_500);
        for (fault, has_disk_zones, expected) in [
            (Fault::PowerLoss { nodes: node() }, true, r#"{"power-loss":{"nodes":"leader"}}"#),
            (Fault::PowerLoss { nodes: node() }, false, r#"{"crash":{"node":"leader"}}"#),
            (
                Fault::BitRot { node: node(), seed: 1 },
                false,
                r#"{"decay":{"node":"leader","seed":1}}"#,
            ),
            (Fault::DelayPacket {}, true, r#"{"delay":{}}"#),
            (Fault::Wait {}, false, r#"{"restart":{"node":"subject"}}"#),
            (
                Fault::WallBack { node: node(), by },
                true,
                r#"{"wall-back":{"node":"leader","by":"1500us"}}"#,
            ),
        ] {
            let json = serde_json::to_string(&fault).unwrap();
            assert_eq!(frozen_text(json, has_disk_zones), expected);
        }
    }
}
