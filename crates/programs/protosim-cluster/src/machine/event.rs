//! The events that a machine reports during a step.
//!
//! Events appear in traces, can trigger the faults of a scenario, and build the history that
//! oracles judge. The text of each enters the trace hash, so changing its wording changes that
//! hash.

use std::any::Any;
use std::sync::Arc;

use protosim_engine::engine::process::{self, identity_of_text};
use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::faults::JobFailure;
use protosim_engine::faults::plan::{CRASH_POINT, REACHED, REPLY, REPORTED, REQUEST, Trigger};
use protosim_engine::run::{ClientEvent, Description, Finding, FindingKind, Relevance};

use super::output;
use crate::config::Secrets;
use crate::history::{Answer, Operation};
use crate::oracle::Facts;
use crate::property_names::TEST;

/// The kind of [`Event::Unsynced`].
pub const UNSYNCED: &str = "Unsynced";

/// The kind of [`Event::WorkArrived`].
pub const WORK_ARRIVED: &str = "WorkArrived";

/// The kind of [`Event::JobStarted`].
pub const JOB_STARTED: &str = "JobStarted";

/// The kind of [`Event::Damaged`].
pub const DAMAGED: &str = "Damaged";

/// The kind of [`Event::HttpRequest`].
pub const HTTP_REQUEST: &str = "HttpRequest";

/// How much of an HTTP request a trace shows.
const REQUEST_CHARS: usize = 160;

/// The names of the kinds of [`Event`], for the triggers of a scenario.
pub(crate) const KINDS: &[&str] = &[
    "Invoked",
    "Returned",
    "GaveUp",
    "Leads",
    "Started",
    "Ready",
    "Logged",
    "Syncing",
    "Other",
    CRASH_POINT,
    "Commanded",
    "Renamed",
    WORK_ARRIVED,
    UNSYNCED,
    REACHED,
    REPORTED,
    HTTP_REQUEST,
    REQUEST,
    REPLY,
    DAMAGED,
    JOB_STARTED,
];

/// What a machine reports about itself.
#[derive(Clone, Debug)]
pub enum Event {
    /// A client begins an operation.
    Invoked {
        /// The operation's number. A final operation has none.
        number: Option<u32>,
        /// The operation.
        operation: Operation,
        /// The name of the server that the client asks.
        server: Option<String>,
    },
    /// The client has an answer.
    Returned(Answer),
    /// The outcome of the operation is unknown, for this reason.
    GaveUp(String),
    /// An administrative command or script has succeeded.
    Commanded,
    /// What a client has sent for its operation, in the language of the system, and how many
    /// microseconds ago.
    Sent(Vec<(u32, String)>),
    /// A log line shows that the machine has become the leader.
    Leads,
    /// A program with this name has started.
    Started(String),
    /// The machine meets its conditions of readiness.
    Ready,
    /// A program has logged this line.
    Logged(String),
    /// A sync of this path has begun.
    Syncing(String),
    /// From now on, a power loss can leave different files. The text names the system call.
    CrashPoint(String),
    /// The machine is at the crash point after a rename.
    Renamed,
    /// A thread is at the code location with this name.
    Reached(&'static str),
    /// A request is about to leave the machine.
    Request {
        /// The name of the request's round trip.
        text: String,
        /// The server.
        peer: NodeIndex,
    },
    /// A reply is about to leave the machine.
    Reply {
        /// The name of the reply's round trip, and whether the reply is empty.
        text: String,
        /// The caller.
        peer: NodeIndex,
    },
    /// A packet about this piece of background work has reached the server.
    WorkArrived(String),
    /// A worker has begun to run the job with this ID, through the module `protosim_job`.
    JobStarted(String),
    /// A `fail-job` fault has struck the job with this ID.
    JobFailed(String, JobFailure),
    /// A mock has read a request, and has not acted on it yet.
    HttpRequest(HttpRequest),
    /// An agent reports something to the observer of its workload.
    Reported {
        /// The report's description in traces, for which a trigger can wait.
        text: String,
        /// The data, whose type only the workload knows.
        data: Arc<dyn Any + Send + Sync>,
    },
    /// A reply has left a server before a new change of this path was durable.
    Unsynced(String),
    /// The facts of the server have changed. The fields describe the change, and list all facts.
    Shown(String, Facts),
    /// A power loss has taken unsynced changes.
    Lost(protosim_kernel::Loss),
    /// The disk has corrupted or refused data, as the text describes.
    Damaged(String),
    /// Any other change of the machine.
    Noted(String),
    /// A coverage mark exists, or has been reached.
    Mark {
        /// The mark's name.
        name: String,
        /// Whether the mark has been reached.
        is_reached: bool,
    },
    /// A property is violated.
    Violated(Box<Violation>),
    /// The simulation cannot go on, for this reason.
    Aborted(String),
}

/// Lets a trigger whose text contains a secret match its event, whose text is redacted.
pub(crate) fn aim_at_redacted(trigger: &mut Trigger, secrets: &Secrets) {
    if matches!(trigger.kind.as_deref(), Some(CRASH_POINT | REQUEST | REPLY))
        && let Some(text) = &trigger.text
    {
        trigger.identity.get_or_insert_with(|| identity_of_redacted(&secrets.redacted(text)));
    }
}

/// `${NAME}` counts as `NAME`, because the names of some round trips keep only the words.
fn identity_of_redacted(text: &str) -> u64 {
    let Some((before, rest)) = text.split_once("${") else { return identity_of_text(text) };
    let names = rest.split("${").map(|part| part.replacen('}', "", 1));
    identity_of_text(&names.fold(before.to_owned(), |text, part| text + &part))
}

/// A request to a mock.
#[derive(Clone, Debug)]
pub struct HttpRequest {
    /// The machine that has sent the request, unless that is the mock itself.
    pub sender: Option<NodeIndex>,
    /// Whether the request has used TLS, so that its packets are unreadable.
    pub is_encrypted: bool,
    /// The request's method and path, the start of its body, and its idempotency key.
    pub text: String,
}

/// A [`Finding`] without its time.
#[derive(Clone, Debug)]
pub struct Violation {
    pub(crate) kind: FindingKind,
    pub(crate) property: &'static str,
    pub(crate) test: Option<String>,
    pub(crate) place: String,
    pub(crate) message: Description,
}

impl Violation {
    fn redact(&mut self, secrets: &Secrets) {
        secrets.redact(&mut self.place);
        self.message.edit_strings(|text| secrets.redact(text));
    }

    pub(crate) fn at(self, at: Time) -> Finding {
        let Self { kind, property, test, place, message } = self;
        Finding { kind, property, test, place, message, at }
    }
}

impl Event {
    /// The violation of a property, with the fields of its finding.
    pub fn violated(
        kind: FindingKind,
        property: &'static str,
        place: String,
        message: impl Into<Description>,
    ) -> Self {
        let message = message.into();
        Self::Violated(Box::new(Violation { kind, property, test: None, place, message }))
    }

    /// The failure of one test of a suite, with the fields of its finding.
    pub fn test_failed(
        kind: FindingKind,
        test: &str,
        place: String,
        message: impl Into<Description>,
    ) -> Self {
        let test = Some(test.to_owned());
        let message = message.into();
        Self::Violated(Box::new(Violation { kind, property: TEST, test, place, message }))
    }

    /// Hides the secrets in the event, apart from the data that oracles judge.
    #[expect(clippy::match_same_arms, reason = "the groups have different reasons")]
    pub(super) fn redacted(mut self, secrets: &Secrets) -> Self {
        match &mut self {
            Self::Violated(violation) => violation.redact(secrets),
            Self::Sent(commands) => commands.iter_mut().for_each(|(_, text)| secrets.redact(text)),
            Self::Returned(Answer::Failed(text))
            | Self::GaveUp(text)
            | Self::Started(text)
            | Self::Syncing(text)
            | Self::Damaged(text)
            | Self::Noted(text)
            | Self::Mark { name: text, .. }
            | Self::Shown(text, _)
            | Self::Aborted(text) => secrets.redact(text),
            // These were redacted where they arose, because other state has the same text.
            Self::Logged(_)
            | Self::CrashPoint(_)
            | Self::Request { .. }
            | Self::Reply { .. }
            | Self::HttpRequest(_) => {}
            // Workloads read these, so reports redact them when they turn them into text.
            Self::Invoked { .. }
            | Self::Returned(Answer::Ok(_))
            | Self::WorkArrived(_)
            | Self::JobStarted(_)
            | Self::JobFailed(..)
            | Self::Reported { .. }
            | Self::Unsynced(_)
            | Self::Lost(_) => {}
            Self::Commanded | Self::Leads | Self::Ready | Self::Renamed | Self::Reached(_) => {}
        }
        self
    }

    /// The text that follows the name of the machine.
    pub(crate) fn text(&self) -> String {
        match self {
            Self::Invoked { operation, server: None, .. } => format!("requests {operation}"),
            Self::Invoked { operation, server: Some(server), .. } => {
                format!("sends {operation} to {server}")
            }
            Self::Returned(answer) => format!("receives {answer}"),
            Self::GaveUp(reason) if reason.is_empty() => "does not know the outcome".to_owned(),
            Self::GaveUp(reason) => format!("does not know the outcome ({reason})"),
            Self::Commanded => "finishes an admin command".to_owned(),
            Self::Sent(commands) => {
                let texts: Vec<&str> = commands.iter().map(|(_, text)| &**text).collect();
                format!("has sent {}", texts.join("; "))
            }
            Self::Leads => "becomes leader".to_owned(),
            Self::Started(name) => format!("starts {name}"),
            Self::Ready => "is ready".to_owned(),
            Self::Logged(line) => format!("logs {}", output::message(line)),
            Self::Syncing(path) => format!("begins to sync {path}"),
            Self::CrashPoint(words) => format!("is at the moment {words}"),
            Self::Renamed => "has renamed a file".to_owned(),
            Self::Reached(place) => format!("reaches `{place}`"),
            Self::Request { text, .. } => format!("begins `{text}`"),
            Self::Reply { text, .. } => format!("answers `{text}`"),
            Self::WorkArrived(work) => format!("hears of {work}"),
            Self::JobStarted(job) => format!("starts job {job}"),
            Self::JobFailed(job, how) => format!("has job {job}, which {}", how.text()),
            Self::HttpRequest(request) => format!("reads {:.REQUEST_CHARS$}", request.text),
            Self::Unsynced(path) => format!("replies before {path} is synced"),
            Self::Lost(loss) => format!("finds that {}", loss.phrase),
            Self::Shown(text, _)
            | Self::Reported { text, .. }
            | Self::Damaged(text)
            | Self::Noted(text)
            | Self::Aborted(text) => text.clone(),
            Self::Mark { name, is_reached: true } => format!("reaches {name}"),
            Self::Mark { name, is_reached: false } => format!("declares {name}"),
            Self::Violated(violation) if violation.property == TEST => {
                "reports a failed test".to_owned()
            }
            Self::Violated(violation) => format!("violates {}", violation.property),
        }
    }

    /// The event's effect on the request of a client.
    pub(crate) fn of_client(&self) -> Option<ClientEvent<Operation, Answer>> {
        if let Self::Invoked { operation, .. } = self {
            Some(ClientEvent::Invoked(operation.clone()))
        } else if let Self::Returned(answer) = self {
            Some(ClientEvent::Returned(answer.clone()))
        } else {
            matches!(self, Self::GaveUp(_)).then_some(ClientEvent::Restarted)
        }
    }

    /// How much it contributes to the explanation of a failure.
    pub(crate) fn relevance(&self) -> Relevance {
        match self {
            Self::Invoked { .. } | Self::Returned(_) | Self::GaveUp(_) => {
                Relevance::Step { operation: 0 }
            }
            Self::Leads
            | Self::Started(_)
            | Self::Lost(_)
            | Self::Damaged(_)
            | Self::Noted(_)
            | Self::JobFailed(..)
            | Self::Violated(_) => Relevance::Turn,
            Self::Shown(..)
            | Self::Unsynced(_)
            | Self::Reached(_)
            | Self::Request { .. }
            | Self::Reply { .. } => Relevance::Hint,
            Self::HttpRequest(request) if request.is_encrypted => Relevance::Hint,
            Self::Logged(line) if output::is_error(line) && !output::is_indented(line) => {
                Relevance::Hint
            }
            Self::Logged(_)
            | Self::Syncing(_)
            | Self::CrashPoint(_)
            | Self::Renamed
            | Self::WorkArrived(_)
            | Self::JobStarted(_)
            | Self::HttpRequest(_)
            | Self::Reported { .. }
            | Self::Commanded
            | Self::Sent(_)
            | Self::Ready
            | Self::Mark { .. }
            | Self::Aborted(_) => Relevance::Routine,
        }
    }
}

impl process::Event for Event {
    fn describe(&self) -> (u8, u64) {
        // The index into `KINDS`.
        let kind = match self {
            Self::Invoked { .. } => 0,
            Self::Returned(_) => 1,
            Self::GaveUp(_) => 2,
            Self::Leads => 3,
            Self::Started(_) => 4,
            Self::Ready => 5,
            Self::Logged(_) => 6,
            Self::Syncing(_) => 7,
            Self::Sent(_)
            | Self::Shown(..)
            | Self::Lost(_)
            | Self::Noted(_)
            | Self::JobFailed(..)
            | Self::Mark { .. }
            | Self::Violated(_)
            | Self::Aborted(_) => 8,
            Self::CrashPoint(_) => 9,
            Self::Commanded => 10,
            Self::Renamed => 11,
            Self::WorkArrived(_) => 12,
            Self::Unsynced(_) => 13,
            Self::Reached(_) => 14,
            Self::Reported { .. } => 15,
            Self::HttpRequest(_) => 16,
            Self::Request { .. } => 17,
            Self::Reply { .. } => 18,
            Self::Damaged(_) => 19,
            Self::JobStarted(_) => 20,
        };
        (kind, identity_of_text(&self.text()))
    }

    /// Lets a trigger wait for one particular failpoint, crash point, report or round trip.
    fn identity(&self) -> Option<u64> {
        if let Self::Reached(place) = self {
            return Some(identity_of_text(place));
        }
        if let Self::Reported { text, .. } = self {
            return Some(identity_of_text(text));
        }
        if let Self::CrashPoint(text) | Self::Request { text, .. } | Self::Reply { text, .. } = self
        {
            return Some(identity_of_redacted(text));
        }
        None
    }

    fn peer(&self) -> Option<NodeIndex> {
        if let Self::Request { peer, .. } | Self::Reply { peer, .. } = self {
            Some(*peer)
        } else {
            None
        }
    }
}
