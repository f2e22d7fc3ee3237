//! Feeds operations to a client program, one at a time, and reads their outcomes.

use std::collections::{BTreeMap, VecDeque};

use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{Mutation, Seed, Span};
use protosim_engine::run::FindingKind;
use protosim_kernel::Packet;
use serde_json::Value;

use super::event::Event;
use super::load::{self, Shape};
use super::operation::{Answer, Key, Operation, Output, Reply, Request};
use super::oracle::Drawn;
use super::project::{Mix, Model, Project};

/// How long a client waits after one, two or more requests in a row were not `ok`, in percent of
/// the timeout. Otherwise a server that is down would use up the workload at once.
const BACKOFF_PERCENTS: [u64; 5] = [0, 2, 10, 30, 100];

/// How often a client turns to any server.
const OTHER_SERVER_PPM: u32 = 500_000;

/// Nobody knows which operations of a test in Rust read. So its runs end when this many drawn ones
/// have succeeded in a row.
const DRAWN_FINALS: usize = 8;

/// The number of the first of them, unless the workload is longer. So they stay the same while the
/// shrinker removes requests.
const FIRST_FINAL: u32 = 1_000;

/// The most final reads that go to each single server.
const READS_PER_SERVER: usize = 8;

/// An error this soon after a refused connection reports that refusal, and not a timeout.
const REFUSAL_REPORTED: Span = Span::from_ms(10);

const fn for_any_server(operation: Operation) -> Request {
    Request { operation, server: None }
}

/// The operations of a client from number `next` up to `until`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Work {
    pub(super) next: u32,
    pub(super) until: u32,
    /// The number of the first operation that steps request, and these operations.
    pub(super) listed: (u32, Vec<Request>),
}

/// The settings that all clients of a run share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) seed: Seed,
    /// Clients work in rounds of this length. So their requests meet, and yet last for the run.
    pub(super) round: Span,
    /// The size of values in bytes, or 0.
    pub(super) size: u32,
    pub(super) mutation: Option<Mutation>,
}

#[derive(Debug)]
struct Open {
    request: Request,
    is_final: bool,
    /// Whether the client will get the operation once more, for [`Mutation::ExecutedTwice`].
    repeats: bool,
    traffic: Traffic,
}

/// How far a request has come, as the packets of its machine show.
#[derive(Clone, Copy, Debug)]
enum Traffic {
    None,
    Connecting,
    /// Its last attempt to connect was refused at this time.
    Refused(u64),
    /// It may have reached a server.
    Sent,
}

/// Times are nanoseconds since the start of the run.
#[derive(Debug)]
pub(super) struct Client {
    index: u8,
    mix: &'static Mix,
    settings: Settings,
    shape: Shape,
    work: Work,
    /// The final operations that have not succeeded yet. Those for a certain server need not.
    finals: VecDeque<Request>,
    drawn_finals: u32,
    open: Option<Open>,
    /// When the next request begins, or when the open one is given up.
    deadline: Option<u64>,
    /// The position of the next server among those of the workload.
    server: usize,
    /// The number of requests in a row that were not `ok`.
    failures: usize,
    lines: u64,
    /// The last value that it has seen of each register.
    known: BTreeMap<Key, i64>,
    /// The last result of a read, for [`Mutation::EarlierAnswer`].
    earlier: Option<Output>,
    /// The line for the program, until the node takes it.
    pub(super) input: Option<String>,
}

impl Client {
    pub(super) fn new(index: u8, mix: &'static Mix, settings: Settings) -> Self {
        Self {
            index,
            mix,
            settings,
            shape: Shape::draw(
                settings.seed,
                mix,
                (Project::get().servers, Project::get().clients()),
                load::burst(settings.seed, Project::get()),
                settings.round,
            ),
            work: Work::default(),
            finals: VecDeque::new(),
            drawn_finals: 0,
            open: None,
            deadline: None,
            server: index.into(),
            failures: 0,
            lines: 0,
            known: BTreeMap::new(),
            earlier: None,
            input: None,
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.open.is_some() || self.work.next < self.work.until || !self.finals.is_empty()
    }

    /// The operation that it waits for, or that it tries again and again.
    pub(super) fn pending(&self) -> Option<&Operation> {
        let request = self.open.as_ref().map(|open| &open.request).or_else(|| self.finals.front());
        request.map(|it| &it.operation)
    }

    pub(super) const fn deadline(&self) -> Option<u64> {
        self.deadline
    }

    pub(super) fn assign(&mut self, now: u64, work: Work) {
        self.work = Work { next: self.work.next.max(work.next), ..work };
        self.plan(now);
    }

    /// Repeats each read until it is `ok`, and then a change: a system that only reads has not
    /// recovered. In between, it asks each server once, because replicas may have diverged.
    pub(super) fn finish(&mut self, now: u64, reads: &[Operation]) {
        let servers = &Project::get().workload.servers;
        (self.finals, self.failures) = (reads.iter().cloned().map(for_any_server).collect(), 0);
        for server in servers.iter().filter(|_| servers.len() > 1) {
            let request = |operation| Request { operation, server: Some(*server) };
            self.finals.extend(reads.iter().take(READS_PER_SERVER).cloned().map(request));
        }
        self.finals.extend(Operation::last_change(self.mix, 0).map(for_any_server));
        if self.mix.model == Model::Own {
            self.draw_finals();
        }
        self.plan(now);
    }

    /// Values may have to be unique, so no operation is sent twice.
    fn draw_finals(&mut self) {
        let first = self.work.until.max(FIRST_FINAL) + self.drawn_finals;
        let draw = |number| Operation::Drawn(Drawn::new(self.settings.seed, self.index, number));
        self.finals = (first..).take(DRAWN_FINALS).map(draw).map(for_any_server).collect();
    }

    /// The program has lost its power, and the open request with it.
    pub(super) fn lose_power(&mut self) {
        (self.open, self.deadline) = (None, None);
    }

    fn listed(&self) -> Option<&Request> {
        let (first, requests) = &self.work.listed;
        requests.get(self.work.next.checked_sub(*first)? as usize)
    }

    /// The randomness of the next operation. Removing another one does not change it.
    fn seed(&self) -> Seed {
        let place = u64::from(self.index) << 32 | u64::from(self.work.next);
        self.settings.seed.derive("operation", place)
    }

    /// Decides when the next request begins.
    fn plan(&mut self, now: u64) {
        if self.open.is_some() {
            return;
        }
        let percent = BACKOFF_PERCENTS[self.failures.min(BACKOFF_PERCENTS.len() - 1)];
        let backoff = Project::get().timeout.percent(percent).as_ns();
        self.deadline = if self.work.next >= self.work.until {
            (!self.finals.is_empty()).then_some(now + backoff)
        } else if self.listed().is_some() {
            Some(now)
        } else {
            Some(self.shape.begin(
                &mut self.seed().stream("pause"),
                (self.index, self.work.next),
                now,
                now + backoff,
            ))
        };
    }

    /// Begins the next request if it is due. If the open one is overdue instead, it returns
    /// [`Event::GaveUp`], and the program must start again.
    pub(super) fn poll(&mut self, now: u64) -> Option<Event> {
        self.deadline.take_if(|deadline| *deadline <= now)?;
        let workload = &Project::get().workload;
        if self.open.is_some() {
            let reason =
                format!("no flushed line of JSON with an outcome within {}", workload.give_up);
            return Some(self.end(now, Err(reason)));
        }
        let is_final = self.work.next >= self.work.until;
        let mut request = match self.listed() {
            _ if is_final => self.finals.front()?.clone(),
            Some(request) => request.clone(),
            None => self.draw(),
        };
        let usual = self.server.checked_rem(workload.servers.len()).map(|it| workload.servers[it]);
        request.server = request.server.or(usual);
        let number = (!is_final).then_some(self.work.next);
        self.work.next += u32::from(!is_final);
        let repeats = self.settings.mutation == Some(Mutation::ExecutedTwice);
        self.send(&request);
        self.open =
            Some(Open { request: request.clone(), is_final, repeats, traffic: Traffic::None });
        self.deadline = Some(now + workload.give_up.as_ns());
        Some(Event::Invoked(number, request))
    }

    fn draw(&mut self) -> Request {
        // A `Draw` has the stream `operation` of the same seed.
        let is_own = self.mix.model == Model::Own;
        let stream = &mut self.seed().stream(if is_own { "server" } else { "operation" });
        if stream.chance_ppm(OTHER_SERVER_PPM) {
            self.server = stream.place(Project::get().workload.servers.len().max(1));
        }
        if is_own {
            let drawn = Drawn::new(self.settings.seed, self.index, self.work.next);
            return Request { operation: Operation::Drawn(drawn), server: None };
        }
        let known = |key| self.known.get(&key).copied();
        let operation = self.shape.operation(stream, (self.index, self.work.next), known);
        Request { operation, server: None }
    }

    fn send(&mut self, request: &Request) {
        if let Operation::Script(_) = request.operation {
            return;
        }
        self.lines += 1;
        let mut line = request.operation.fields(&[]);
        let server =
            request.server.map(|server| &*Project::get().machines[usize::from(server)].name);
        line.insert("server".to_owned(), server.into());
        line.insert("id".to_owned(), (self.lines * 100 + u64::from(self.index)).into());
        let name = identity_of_text(&request.operation.to_string());
        let seed = self.settings.seed.derive("client", name).number() >> 40;
        line.insert("seed".to_owned(), seed.into());
        if let Operation::Drawn(drawn) = &request.operation {
            line.insert("draw".to_owned(), drawn.id.to_string().into());
        }
        if self.settings.size > 0 {
            line.insert("size".to_owned(), self.settings.size.into());
        }
        self.input = Some(format!("{}\n", Value::Object(line)));
    }

    /// Whether it waits for the outcome of an operator's work.
    pub(super) fn has_chore(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.request.operation.is_chore())
    }

    /// Sees a packet that its machine sends or receives.
    pub(super) fn on_packet(&mut self, now: u64, packet: &Packet) {
        let Some(Open { traffic, .. }) = &mut self.open else { return };
        *traffic = match (*traffic, Packet::KINDS[usize::from(packet.kind())]) {
            (Traffic::Sent, _) | (_, "SynAck" | "Data" | "Datagram") => Traffic::Sent,
            (_, "Syn") => Traffic::Connecting,
            (Traffic::Connecting, "Reset") => Traffic::Refused(now),
            (traffic, _) => traffic,
        };
    }

    /// Takes the reply in `line`.
    pub(super) fn on_reply(&mut self, now: u64, reply: &Reply, line: &str) -> Option<Event> {
        let outcome = match &mut self.open {
            Some(open) if open.repeats => {
                open.repeats = false;
                let request = open.request.clone();
                self.send(&request);
                return None;
            }
            // A function in Rust has one kind of error, so it cannot say `fail` itself.
            Some(Open { request, traffic: Traffic::Refused(at), .. })
                if self.mix.model == Model::Own && now - *at <= REFUSAL_REPORTED.as_ns() =>
            {
                reply.read(&request.operation).map(|it| Ok(it.unwrap_or_else(Answer::Failed)))
            }
            Some(open) => reply.read(&open.request.operation),
            None => Err("a client writes one outcome for each operation".to_owned()),
        };
        Some(match outcome {
            Ok(outcome) => self.end(now, outcome),
            Err(rule) => {
                let message =
                    format!("c{} writes an invalid reply: {rule}.\n\n    {line}", self.index);
                Event::violated(FindingKind::Panic, "client-protocol", String::new(), message)
            }
        })
    }

    /// The script of the open request has ended.
    pub(super) fn on_script(&mut self, now: u64, is_success: bool) -> Option<Event> {
        let outcome = is_success.then_some(Answer::Ok(Output::Done));
        self.open.is_some().then(|| self.end(now, outcome.ok_or_else(|| "it failed".to_owned())))
    }

    /// Ends the open request with an answer, or with the reason why there is none.
    fn end(&mut self, now: u64, mut outcome: Result<Answer, String>) -> Event {
        let Open { request, is_final, .. } = self.open.take().expect("a request is open");
        let is_drawn_final = is_final && self.mix.model == Model::Own;
        self.drawn_finals += u32::from(is_drawn_final);
        if let Ok(Answer::Ok(output)) = &mut outcome {
            // With fewer attempts, a kind of operation that always fails is rarely avoided by luck.
            if !is_drawn_final {
                self.failures = 0;
            }
            self.finals.drain(..usize::from(is_final));
            self.learn(&request.operation, output);
        } else if is_final && self.finals.front().is_some_and(|it| it.server.is_some()) {
            self.finals.retain(|it| it.server != request.server);
        } else {
            (self.failures, self.server) = (self.failures + 1, self.server + 1);
            if is_drawn_final {
                self.draw_finals();
            } else if is_final
                && Operation::last_change(self.mix, self.failures - 1) == Some(request.operation)
            {
                let again = Operation::last_change(self.mix, self.failures);
                self.finals = again.map(for_any_server).into_iter().collect();
            }
        }
        self.plan(now);
        if is_drawn_final && matches!(outcome, Ok(Answer::Ok(_))) {
            self.deadline = self.deadline.map(|_| now);
        }
        outcome.map_or_else(Event::GaveUp, Event::Returned)
    }

    fn learn(&mut self, operation: &Operation, output: &mut Output) {
        let is_read =
            matches!(operation, Operation::Read(_) | Operation::ReadAll | Operation::Drawn(_));
        if is_read && self.settings.mutation == Some(Mutation::EarlierAnswer) {
            *output = self.earlier.replace(output.clone()).unwrap_or_else(|| output.clone());
        }
        match (operation, &*output) {
            (Operation::Write(key, value), _)
            | (Operation::Cas { key, to: value, .. }, Output::Swapped(true)) => {
                self.known.insert(*key, *value);
            }
            (Operation::Read(key), Output::Register(Some(text))) => {
                self.known.extend(text.parse().ok().map(|value| (*key, value)));
            }
            _ => {}
        }
    }
}
