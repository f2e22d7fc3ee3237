//! The report of a checked history: one HTML file that needs no other.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use linearizability::read::Recording;
use serde::Serialize;
use std::io::Write as _;

const PAGE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/style.css");
const SCRIPT: &str = include_str!("page/history.js");

/// The largest number of operations in a report. Of longer histories, it has those around the
/// contradiction.
const OPERATIONS_MAX: usize = 50_000;

/// The data of a report. Times are those of the file, and operations are indices.
#[derive(Debug, Serialize)]
pub(super) struct Page {
    name: String,
    /// The first time. The others count from it, because JavaScript rounds numbers above 2^53.
    start: String,
    pub(super) verdict: String,
    format: String,
    /// What was assumed.
    notes: Vec<String>,
    pub(super) reasons: Vec<String>,
    operations: Vec<PageOperation>,
    /// The number of operations that the report leaves out.
    omitted: usize,
    /// The operations that contradict each other.
    pub(super) conflict: Vec<usize>,
    /// The operation that fits nowhere.
    pub(super) unplaced: Option<usize>,
    /// The order that explains the history, or the longest one.
    pub(super) order: Vec<usize>,
    /// Faults with their times and words.
    faults: Vec<(i64, String)>,
}

/// An operation, or a transaction.
#[derive(Debug, Serialize)]
pub(super) struct PageOperation {
    pub(super) line: u64,
    pub(super) process: String,
    pub(super) call: i64,
    /// `None` if the operation is pending.
    #[serde(rename = "return")]
    pub(super) returned: Option<i64>,
    pub(super) words: String,
    /// The server that replied, if the file says so.
    pub(super) server: String,
}

impl Page {
    pub(super) fn new(name: &str, recording: &Recording, operations: Vec<PageOperation>) -> Self {
        let fault = |fault: &linearizability::read::Fault| (fault.at, fault.words.clone());
        Self {
            name: name.to_owned(),
            start: String::new(),
            verdict: String::new(),
            format: recording.format.clone(),
            notes: recording.notes.clone(),
            reasons: Vec::new(),
            operations,
            omitted: 0,
            conflict: Vec::new(),
            unplaced: None,
            order: Vec::new(),
            faults: recording.faults.iter().map(fault).collect(),
        }
    }

    /// Keeps the operations around the contradiction.
    fn shorten(&mut self) {
        let count = self.operations.len();
        if count <= OPERATIONS_MAX {
            return;
        }
        let middle = self.unplaced.or_else(|| self.conflict.first().copied()).unwrap_or(0);
        let first = middle.saturating_sub(OPERATIONS_MAX / 2).min(count - OPERATIONS_MAX);
        let mut kept: Vec<usize> =
            (first..first + OPERATIONS_MAX).chain(self.conflict.clone()).collect();
        kept.sort_unstable();
        kept.dedup();
        self.omitted = count - kept.len();
        let place = |index: &usize| kept.binary_search(index).ok();
        self.conflict = self.conflict.iter().filter_map(place).collect();
        self.order = self.order.iter().filter_map(place).collect();
        self.unplaced = self.unplaced.as_ref().and_then(place);
        let mut index = 0;
        self.operations.retain(|_| {
            index += 1;
            kept.binary_search(&(index - 1)).is_ok()
        });
    }

    /// Lets all times count from the first one.
    fn rebase(&mut self) {
        // A call that the file lacks may have been at any time.
        let calls = self.operations.iter().map(|it| it.call).filter(|call| *call > i64::MIN + 1);
        let start = calls.min().unwrap_or(0);
        let since = |time: i64| time.max(start).saturating_sub(start);
        for operation in &mut self.operations {
            operation.call = since(operation.call);
            operation.returned = operation.returned.map(since);
        }
        for fault in &mut self.faults {
            fault.0 = since(fault.0);
        }
        self.start = start.to_string();
    }

    pub(super) fn html(mut self) -> String {
        self.shorten();
        self.rebase();
        let title = self.name.replace('&', "&amp;").replace('<', "&lt;");
        let data = compressed(&self);
        let mut page = String::with_capacity(data.len() + (1 << 15));
        for piece in PAGE.split("{{").flat_map(|piece| piece.split("}}")) {
            page.push_str(match piece {
                "title" => &title,
                "style" => STYLE,
                "script" => SCRIPT,
                "data" => &data,
                html => html,
            });
        }
        page
    }
}

/// Whether the beginning of a file is that of a report.
pub(super) fn is_report(head: &str) -> bool {
    PAGE.split_once("{{").is_some_and(|(start, _)| head.starts_with(start))
}

/// The data as JSON, compressed by gzip, in base64.
fn compressed(data: &impl Serialize) -> String {
    let json = serde_json::to_vec(data).expect("the data has only texts, numbers and lists");
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&json).expect("memory takes all bytes");
    STANDARD.encode(encoder.finish().expect("memory takes all bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_needs_no_other_file() {
        for outside in ["http://", "https://", "src=", "@import", "url("] {
            assert!(![PAGE, STYLE, SCRIPT].concat().contains(outside), "{outside}");
        }
    }
}
