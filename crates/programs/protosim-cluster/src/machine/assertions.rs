//! Turns what programs report about their own correctness into events.
//!
//! A client can print a violation as a line of JSON. Any program can use an assertion SDK of
//! Antithesis, which writes JSON lines to the file that `ANTITHESIS_SDK_LOCAL_OUTPUT` names. The
//! machine passes each such line here, and gets `None` if it reports nothing.

use protosim_engine::run::{Description, FindingKind, Part, intern};
use serde_json::Value;

use super::event::Event;
use crate::config::MachineConfig;
use crate::property_names::ASSERTION;

/// The violation that a client reports with a line such as
/// `{"violation": "balance", "message": "..."}`. The name of the property is its signature.
pub(super) fn verdict(config: &MachineConfig, line: &str) -> Option<Event> {
    // Most lines are ordinary replies, which need not be parsed twice.
    if !line.contains("violation") {
        return None;
    }
    let line: Value = serde_json::from_str(line).ok()?;
    let mut property = line.get("violation")?.as_str().filter(|text| !text.is_empty())?.to_owned();
    config.secrets.redact(&mut property);
    let name = &config.name;
    let message = match line["message"].as_str() {
        Some(text) => {
            Description::new(format!("{name} reports a violation:")).with(Part::log(text.lines()))
        }
        None => Description::new(format!("{name} reports a violation.")),
    };
    Some(Event::violated(FindingKind::Safety, intern(&property), String::new(), message))
}

/// Translates an SDK line from the machine `name` into a violation or a coverage mark. A sweep uses
/// the marks to find assertions that no run has reached.
pub(super) fn read(name: &str, line: &str) -> Option<Event> {
    let line: Value = serde_json::from_str(line).ok()?;
    let assertion = line.get("antithesis_assert")?;
    let flag = |field: &str| assertion[field].as_bool().unwrap_or(false);
    let message = assertion["message"].as_str()?;
    let mark = |is_reached| Some(Event::Mark { name: format!("`{message}`"), is_reached });
    // A line without `hit` only declares an assertion.
    let is_violated = match assertion["assert_type"].as_str()? {
        "sometimes" => return mark(flag("hit") && flag("condition")),
        "reachability" if flag("must_hit") => return mark(flag("hit")),
        // An assertion that the code is unreachable.
        "reachability" => flag("hit"),
        _ => flag("hit") && !flag("condition"),
    };
    if !is_violated {
        return if flag("must_hit") { mark(flag("hit")) } else { None };
    }

    let mut lines = Vec::new();
    let location = &assertion["location"];
    if let Some(file) = location["file"].as_str() {
        lines.push(format!("at {file}:{}", location["begin_line"]));
    }
    if let Some(details) = assertion.get("details").filter(|details| !details.is_null()) {
        lines.push(details.to_string());
    }
    let description = Description::new(format!("An assertion on {name} does not hold: {message}"))
        .with(Part::Log { lines });
    Some(Event::violated(FindingKind::Safety, ASSERTION, message.to_owned(), description))
}

/// Whether a coverage mark stands for an SDK assertion. [`read`] puts their names in backticks.
pub(crate) fn is_assertion_mark(name: &str) -> bool {
    name.starts_with('`')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_assertions_that_were_hit_can_fail() {
        for (kind, must_hit, hit, condition, expected) in [
            ("always", true, false, false, "declares `m`"),
            ("always", true, true, true, "reaches `m`"),
            ("always", true, true, false, "violates assertion"),
            ("always", false, true, true, ""),
            ("sometimes", true, true, false, "declares `m`"),
            ("sometimes", true, true, true, "reaches `m`"),
            ("reachability", true, true, true, "reaches `m`"),
            ("reachability", false, false, false, ""),
            ("reachability", false, true, false, "violates assertion"),
        ] {
            let line = json!({"antithesis_assert": {
                "message": "m", "assert_type": kind, "must_hit": must_hit, "hit": hit,
                "condition": condition,
            }});
            let text = read("db", &line.to_string()).map(|event| event.text());
            assert_eq!(text.unwrap_or_default(), expected, "{line}");
        }
    }
}
