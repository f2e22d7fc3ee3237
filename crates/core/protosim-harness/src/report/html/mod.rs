//! Reports as a web page: one file that contains everything and opens without a network.
//!
//! The page is hand-written HTML, CSS and JavaScript in `page/`. Rust only adds the data.
//!
//! `run` and `sweep` each collect the data of one kind of page, and call `page` to embed it. For a
//! run, `diagram` records messages, writes and faults, `states` the state of servers, `programs`
//! their running programs, and `clients` the requests. `texts` stores each string once.

mod clients;
mod diagram;
mod programs;
mod run;
mod states;
#[cfg(feature = "cli")]
mod sweep;
mod texts;

use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use flate2::Compression;
use flate2::write::GzEncoder;
use protosim_engine::control_codes::printable;
use serde::Serialize;
use serde_json::Value;

pub use self::diagram::Diagram;
pub use self::run::run;
#[cfg(feature = "cli")]
pub use self::sweep::sweep;

const PAGE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/style.css");

/// The scripts, in an order in which each uses only earlier ones.
const SCRIPTS: [&str; 15] = [
    include_str!("page/basics.js"),
    include_str!("page/scale.js"),
    include_str!("page/chatter.js"),
    include_str!("page/run.js"),
    include_str!("page/drawing.js"),
    include_str!("page/diagram.js"),
    include_str!("page/clients.js"),
    include_str!("page/requests.js"),
    include_str!("page/machines.js"),
    include_str!("page/logs.js"),
    include_str!("page/finding.js"),
    include_str!("page/summary.js"),
    include_str!("page/sweep.js"),
    include_str!("page/crash.js"),
    include_str!("page/main.js"),
];

/// Whether a file with this beginning is a [`page`], of this release or of an earlier one.
#[must_use]
pub fn is_page(head: &str) -> bool {
    head.contains("<noscript>This report needs JavaScript. It loads nothing from a network.")
}

/// A page that shows `data`. Its field `kind` chooses the script that lays it out.
#[must_use]
pub fn page(title: &str, mut data: Value) -> String {
    remove_control_codes(&mut data);
    let data = compressed(&data);
    let title = printable(title).replace('&', "&amp;").replace('<', "&lt;");

    // The template is filled in one pass, so a placeholder inside a value is not replaced.
    let mut page = String::new();
    for piece in PAGE.split("{{").flat_map(|piece| piece.split("}}")) {
        match piece {
            "title" => page.push_str(&title),
            "style" => page.push_str(STYLE),
            "scripts" => page.extend(SCRIPTS),
            "data" => page.push_str(&data),
            html => page.push_str(html),
        }
    }
    page
}

/// Cleans every string, since logs are also quoted in findings, causes, answers and states.
fn remove_control_codes(data: &mut Value) {
    match data {
        Value::String(text) => *text = printable(text),
        Value::Array(items) => items.iter_mut().for_each(remove_control_codes),
        Value::Object(fields) => fields.values_mut().for_each(remove_control_codes),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The data as JSON, compressed by gzip, in base64. A long run repeats itself.
fn compressed(data: &impl Serialize) -> String {
    let json = serde_json::to_vec(data).expect("the data has only texts, numbers and lists");
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&json).expect("writing to memory cannot fail");
    BASE64.encode(encoder.finish().expect("writing to memory cannot fail"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn control_codes_never_reach_a_page() {
        let page_of =
            |line: &str| page(line, json!({ "texts": [line], "finding": { "headline": line } }));
        assert!(page_of("\x1b[31mERROR\x1b[0m: no table\x07") == page_of("ERROR: no table"));
    }

    #[test]
    fn texts_cannot_leave_their_element() {
        let page = page("a < b", json!(["</script><script>alert(1)</script>", "{{style}}"]));
        assert!(page.contains("<title>a &lt; b</title>"));
        assert!(!page.contains("alert(1)") && !page.contains("{{"));
    }

    #[test]
    fn repeated_events_take_little_room() {
        let heartbeats: Vec<[u64; 4]> =
            (0..10_000).map(|beat| [beat * 10_007, 500, 1, 2]).collect();
        let plain = serde_json::to_string(&heartbeats).unwrap().len();
        let size = compressed(&heartbeats).len();
        assert!(size * 3 < plain, "{size} of {plain} bytes");
    }

    #[test]
    fn a_page_needs_no_other_file() {
        let page = page("", Value::Null);
        for outside in ["http://", "https://", "src=", "@import", "url("] {
            assert!(!page.contains(outside), "{outside}");
        }
    }
}
