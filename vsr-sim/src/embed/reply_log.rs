//! Records the results of a service. Findings name results by checksum, and reports add their text.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};

use serde_json::{Map, Value};
use vsr_core::checksum::Checksum;
use vsr_core::paged_map::PagedMap;
use vsr_core::state_machine::StateMachine;

use crate::cluster::service::{
    AnyService, Assignment, HistoryRecorder, Machine, Script, Service, StreamingChecker,
};

/// Wraps `service` so that its results are recorded.
pub(crate) fn reply_log(service: &AnyService) -> (AnyService, RecordedResults) {
    let (answers, results) = channel();
    let recording = ReplyLog { service: service.clone(), answers };
    (AnyService::new(recording), RecordedResults { service: service.clone(), results })
}

#[derive(Debug)]
pub(crate) struct RecordedResults {
    service: AnyService,
    results: Receiver<Box<[u8]>>,
}

impl RecordedResults {
    /// A line for each answer that `message` mentions by checksum.
    pub(crate) fn glossary(&self, message: &str) -> String {
        let answers: BTreeMap<String, Box<[u8]>> = self
            .results
            .try_iter()
            .map(|answer| (Checksum::of(&answer).to_string(), answer))
            .collect();
        let mut listed: Vec<&str> = Vec::new();
        let mut glossary = String::new();
        for word in message.split_whitespace().map(|word| word.trim_end_matches([',', ';'])) {
            if let Some(answer) = answers.get(word)
                && !listed.contains(&word)
            {
                listed.push(word);
                let words = self.service.format_result(answer);
                glossary.push_str(&format!("\nanswer {word} is {words}"));
            }
        }
        glossary
    }
}

#[derive(Debug)]
struct ReplyLog {
    service: AnyService,
    answers: Sender<Box<[u8]>>,
}

impl Service for ReplyLog {
    fn machine(&self) -> Machine {
        let machine = self.service.machine();
        Box::new(RecordingMachine { machine, answers: self.answers.clone() })
    }

    fn script(&self, assignment: &Assignment) -> Box<dyn Script> {
        self.service.script(assignment)
    }

    fn is_read(&self, operation: &[u8]) -> bool {
        self.service.is_read(operation)
    }

    fn recorder(&self) -> Box<dyn HistoryRecorder> {
        self.service.recorder()
    }

    fn streaming_checker(&self) -> Option<Box<dyn StreamingChecker>> {
        self.service.streaming_checker()
    }

    fn parse_operation(&self, words: &str) -> Result<Vec<u8>, String> {
        self.service.parse_operation(words)
    }

    fn format_operation(&self, operation: &[u8]) -> String {
        self.service.format_operation(operation)
    }

    fn format_operation_in_full(&self, operation: &[u8]) -> String {
        self.service.format_operation_in_full(operation)
    }

    fn format_result(&self, answer: &[u8]) -> String {
        self.service.format_result(answer)
    }

    fn format_result_in_full(&self, answer: &[u8]) -> String {
        self.service.format_result_in_full(answer)
    }

    fn exported_fields(&self, operation: &[u8], answer: Option<&[u8]>) -> Map<String, Value> {
        self.service.exported_fields(operation, answer)
    }
}

/// A state machine that records its results.
#[derive(Debug)]
struct RecordingMachine {
    machine: Machine,
    answers: Sender<Box<[u8]>>,
}

impl StateMachine for RecordingMachine {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.apply_at(0, operation, reply);
    }

    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        let start = reply.len();
        self.machine.apply_at(time, operation, reply);
        // The receiver may be gone.
        self.answers.send(reply[start..].into()).ok();
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        self.machine.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.machine.restore(snapshot);
    }

    fn digest(&self) -> Option<u128> {
        self.machine.digest()
    }

    fn paged(&self) -> Option<&PagedMap> {
        self.machine.paged()
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        self.machine.paged_mut()
    }
}
