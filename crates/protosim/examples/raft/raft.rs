//! A replicated key-value store on Raft, without snapshots and membership changes.
//!
//! Reads go through the log. A test can plant a bug, which the simulator must find.
//!
//! Two additions from Ongaro's thesis keep a server that can send but not receive from blocking the
//! others. A leader steps down when it does not hear from a majority (section 6.2), and a server
//! asks for pre-votes (section 9.6), although here only before it repeats a failed election.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash as _, Hasher};

use protosim::{Boot, Fields, Input, LocalTime, Output, Protocol, Request, Span, Stream, Token};
use serde::{Deserialize, Serialize};

use crate::store::{Answer, Operation, Store};

#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    pub term: u64,
    /// A new leader appends an entry without a request.
    pub request: Option<(Request, Operation)>,
}

/// The state that a server keeps on its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    pub term: u64,
    vote: Option<u8>,
    pub log: Vec<Entry>,
    /// The number of saves so far. Only an invariant needs it.
    version: u64,
}

#[derive(Clone, Hash)]
pub struct Message {
    term: u64,
    body: Body,
}

#[derive(Clone, Debug, Hash)]
enum Body {
    RequestVote {
        last: (u64, usize),
    },
    Vote,
    /// The entries after the first `start` ones. `previous` is the term of the last entry before
    /// them.
    Append {
        start: usize,
        previous: u64,
        entries: Vec<Entry>,
        committed: usize,
    },
    /// The log equals the leader's up to `matched`, or differs before `start`.
    Appended {
        matched: Option<usize>,
        start: usize,
    },
    /// Asks whether the receiver would vote for a log that ends with `last`.
    RequestPreVote {
        last: (u64, usize),
    },
    PreVote,
}

// Reports show the `Debug` texts, so short ones pay.
impl fmt::Debug for Entry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.request {
            Some((_, operation)) => write!(formatter, "{operation:?} of term {}", self.term),
            None => write!(formatter, "no-op of term {}", self.term),
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?} in term {}", self.body, self.term)
    }
}

/// A bug that a test plants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A server votes before its vote is durable.
    EarlyVote,
    /// A leader commits entries of earlier terms by counting copies (figure 8 of the Raft paper).
    OldTerm,
    /// A leader replies to reads without checking that it still leads.
    StaleRead,
    /// A follower replies to reads.
    FollowerRead,
}

#[derive(Debug)]
enum Role {
    Follower,
    /// Asks for pre-votes after a failed election, and has not raised its term again.
    PreCandidate {
        votes: BTreeSet<u8>,
    },
    Candidate {
        votes: Vec<u8>,
    },
    Leader {
        /// For each server: how many entries it has.
        matched: Vec<usize>,
        /// For each server: the start of the next entries to send.
        next: Vec<usize>,
        /// The followers that have replied since the last quorum check.
        heard: BTreeSet<u8>,
        /// The time of the next quorum check.
        check_at: LocalTime,
    },
}

#[derive(Debug)]
pub struct Raft {
    bugs: Vec<Bug>,
    me: u8,
    servers: u8,
    stream: Stream,
    role: Role,
    pub durable: State,
    /// The state of the last save, which may still be under way.
    saved: State,
    is_saving: bool,
    /// The version of the last save that has ended. `None` until the server has read its disk.
    pub durable_version: Option<u64>,
    /// The length of the log in that save.
    durable_entries: usize,
    /// Messages that may depend on changes after the last save.
    messages: Vec<(u8, Message)>,
    /// Messages that wait only for the last save.
    outbox: Vec<(u8, Message)>,
    pub committed: usize,
    applied: usize,
    store: Store,
    deadline: LocalTime,
}

const HEARTBEAT: Span = Span::from_ms(30);

/// A leader must hear from a majority within this time.
const QUORUM_CHECK: Span = Raft::TIMEOUT.times(2);

impl Protocol for Raft {
    type Message = Message;
    type Operation = Operation;
    type Answer = Answer;

    const NAME: &'static str = "raft";
    const COMMAND: &'static str = "cargo run -p protosim --example raft --";
    const VARIABLES: &'static [&'static str] = &["BUG"];
    const MESSAGES: &'static [&'static str] =
        &["RequestVote", "Vote", "Append", "Appended", "RequestPreVote", "PreVote"];
    const DURABLE_BYTES: u32 = 32_000;
    const IS_LEADER: Option<fn(&Self) -> bool> = Some(Self::is_leader);

    fn boot(me: u8, servers: u8, boot: &Boot) -> Self {
        Self {
            bugs: Vec::new(),
            me,
            servers,
            stream: boot.seed.stream("elections"),
            role: Role::Follower,
            durable: State::default(),
            saved: State::default(),
            is_saving: false,
            durable_version: None,
            durable_entries: 0,
            messages: Vec::new(),
            outbox: Vec::new(),
            committed: 0,
            applied: 0,
            store: Store::default(),
            deadline: boot.now,
        }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Start => {
                self.durable = out.load().unwrap_or_default();
                self.saved = self.durable.clone();
                self.on_saved(out);
                self.wait(now);
            }
            Input::Written { .. } => self.on_saved(out),
            Input::Deadline if self.is_leader() => self.heartbeat(now),
            Input::Deadline if matches!(self.role, Role::Follower) => self.start_election(now),
            Input::Deadline => self.request_pre_votes(now),
            Input::Request { request, operation } => self.request(request, operation, out),
            Input::Message { from, message } => self.message(now, from, message),
            Input::Drain
            | Input::Read { .. }
            | Input::Timer { .. }
            | Input::Connected { .. }
            | Input::Disconnected { .. } => {}
        }
        self.commit(out);
        self.save_and_send(out);
    }

    fn deadline(&self) -> Option<LocalTime> {
        Some(self.deadline)
    }

    fn message_kind(message: &Message) -> u8 {
        match message.body {
            Body::RequestVote { .. } => 0,
            Body::Vote => 1,
            Body::Append { .. } => 2,
            Body::Appended { .. } => 3,
            Body::RequestPreVote { .. } => 4,
            Body::PreVote => 5,
        }
    }

    // The `Debug` text of an entry leaves out which request it is.
    fn hash_message(message: &Message, hasher: &mut impl Hasher) {
        message.hash(hasher);
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("term", self.durable.term);
        fields.add("log", self.durable.log.len() as u64);
        fields.add("committed", self.committed as u64);
    }
}

impl Raft {
    pub(crate) const fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader { .. })
    }

    /// Plants `bugs` in this server.
    pub fn with(self, bugs: &[Bug]) -> Self {
        Self { bugs: bugs.to_vec(), ..self }
    }

    fn has(&self, bug: Bug) -> bool {
        self.bugs.contains(&bug)
    }

    /// Saves the state if it has changed, and sends the messages whose state is durable. All
    /// changes that happen during one save share the next one.
    fn save_and_send(&mut self, out: &mut Output<'_, '_, Self>) {
        if !self.is_saving && self.durable != self.saved {
            self.durable.version += 1;
            self.saved = self.durable.clone();
            self.is_saving = true;
            out.save(Token(0), &self.saved);
        }
        if self.has(Bug::EarlyVote) {
            let votes = self.messages.extract_if(.., |(_, sent)| matches!(sent.body, Body::Vote));
            votes.for_each(|(to, vote)| out.send(to, vote));
        }
        if self.durable == self.saved {
            self.outbox.append(&mut self.messages);
        }
        if !self.is_saving {
            self.send_outbox(out);
        }
    }

    fn on_saved(&mut self, out: &mut Output<'_, '_, Self>) {
        self.is_saving = false;
        self.durable_version = Some(self.saved.version);
        self.durable_entries = self.saved.log.len();
        self.send_outbox(out);
    }

    fn send_outbox(&mut self, out: &mut Output<'_, '_, Self>) {
        for (to, message) in self.outbox.drain(..) {
            out.send(to, message);
        }
    }

    /// Waits for a leader, and then for a random while, so that elections rarely collide.
    fn wait(&mut self, now: LocalTime) {
        let percent = self.stream.within(100, 150);
        self.deadline = now.plus(Self::TIMEOUT.percent(percent));
    }

    fn send(&mut self, to: u8, body: Body) {
        self.messages.push((to, Message { term: self.durable.term, body }));
    }

    fn others(&self) -> impl Iterator<Item = u8> + use<> {
        let me = self.me;
        (0..self.servers).filter(move |server| *server != me)
    }

    /// The term of the last entry, and the length of the log. A log with a greater pair is newer.
    fn last(&self) -> (u64, usize) {
        let log = &self.durable.log;
        (log.last().map_or(0, |entry| entry.term), log.len())
    }

    /// A server that receives nothing gets no further than this. Otherwise it would raise its term
    /// again and again, and depose each leader.
    fn request_pre_votes(&mut self, now: LocalTime) {
        self.role = Role::PreCandidate { votes: BTreeSet::new() };
        self.wait(now);
        let last = self.last();
        self.others().for_each(|to| self.send(to, Body::RequestPreVote { last }));
        self.count_pre_vote(now, self.me);
    }

    fn count_pre_vote(&mut self, now: LocalTime, from: u8) {
        let Role::PreCandidate { votes } = &mut self.role else { return };
        votes.insert(from);
        if votes.len() > usize::from(self.servers / 2) {
            self.start_election(now);
        }
    }

    fn start_election(&mut self, now: LocalTime) {
        self.durable.term += 1;
        self.durable.vote = Some(self.me);
        self.role = Role::Candidate { votes: vec![self.me] };
        self.wait(now);
        let last = self.last();
        self.others().for_each(|to| self.send(to, Body::RequestVote { last }));
        self.count_votes(now);
    }

    fn count_votes(&mut self, now: LocalTime) {
        let Role::Candidate { votes } = &self.role else { return };
        if votes.len() <= usize::from(self.servers / 2) {
            return;
        }
        let servers = usize::from(self.servers);
        let next = vec![self.durable.log.len(); servers];
        self.role = Role::Leader {
            matched: vec![0; servers],
            next,
            heard: BTreeSet::new(),
            check_at: now.plus(QUORUM_CHECK),
        };
        self.deadline = now.plus(HEARTBEAT);
        // Entries of earlier terms are committed together with the first one of this term.
        if !self.has(Bug::OldTerm) {
            self.durable.log.push(Entry { term: self.durable.term, request: None });
        }
        self.append_all();
    }

    /// Sends heartbeats, or steps down. The heartbeats of a leader that can send but not receive
    /// would otherwise keep the followers from electing another leader.
    fn heartbeat(&mut self, now: LocalTime) {
        let Role::Leader { heard, check_at, .. } = &mut self.role else { return };
        if now >= *check_at {
            if heard.len() < usize::from(self.servers / 2) {
                self.role = Role::Follower;
                return self.wait(now);
            }
            heard.clear();
            *check_at = now.plus(QUORUM_CHECK);
        }
        self.deadline = now.plus(HEARTBEAT);
        self.append_all();
    }

    fn append_all(&mut self) {
        self.others().for_each(|to| self.append(to));
    }

    fn append(&mut self, to: u8) {
        let Role::Leader { next, .. } = &self.role else { return };
        let (log, start) = (&self.durable.log, next[usize::from(to)]);
        let previous = start.checked_sub(1).map_or(0, |last| log[last].term);
        let entries = log[start..].to_vec();
        self.send(to, Body::Append { start, previous, entries, committed: self.committed });
    }

    fn request(&mut self, request: Request, operation: Operation, out: &mut Output<'_, '_, Self>) {
        let bug = if self.is_leader() { Bug::StaleRead } else { Bug::FollowerRead };
        if let Operation::Get(key) = operation
            && self.has(bug)
        {
            return out.answer(request, self.store.values.get(&key).copied());
        }
        if !self.is_leader() {
            return;
        }
        self.durable
            .log
            .push(Entry { term: self.durable.term, request: Some((request, operation)) });
        self.append_all();
    }

    fn message(&mut self, now: LocalTime, from: u8, message: Message) {
        if message.term > self.durable.term {
            (self.durable.term, self.durable.vote) = (message.term, None);
            if !matches!(self.role, Role::Follower) {
                self.role = Role::Follower;
                self.wait(now);
            }
        }
        let is_current = message.term == self.durable.term;
        match message.body {
            Body::RequestPreVote { last } if last >= self.last() => self.send(from, Body::PreVote),
            Body::PreVote if is_current => self.count_pre_vote(now, from),
            Body::RequestVote { last } => {
                let is_free = self.durable.vote.is_none_or(|vote| vote == from);
                if is_current && is_free && last >= self.last() {
                    self.durable.vote = Some(from);
                    self.wait(now);
                    self.send(from, Body::Vote);
                }
            }
            Body::Vote => {
                if let Role::Candidate { votes } = &mut self.role
                    && is_current
                    && !votes.contains(&from)
                {
                    votes.push(from);
                    self.count_votes(now);
                }
            }
            Body::Append { start, previous, entries, committed } if is_current => {
                self.role = Role::Follower;
                self.wait(now);
                let matched = self.accept(start, previous, entries);
                self.committed = self.committed.max(committed.min(matched.unwrap_or(0)));
                self.send(from, Body::Appended { matched, start });
            }
            Body::Appended { matched: theirs, start } if is_current => {
                let Role::Leader { matched, next, heard, .. } = &mut self.role else { return };
                heard.insert(from);
                let (matched, next) =
                    (&mut matched[usize::from(from)], &mut next[usize::from(from)]);
                if let Some(theirs) = theirs {
                    *matched = theirs.max(*matched);
                    *next = *matched;
                } else if *next == start {
                    *next = start.saturating_sub(1);
                    self.append(from);
                }
            }
            Body::RequestPreVote { .. }
            | Body::PreVote
            | Body::Append { .. }
            | Body::Appended { .. } => {}
        }
    }

    /// Replaces the entries that differ from the leader's. Returns how many entries equal the
    /// leader's, if the ones before `start` do.
    fn accept(&mut self, start: usize, previous: u64, entries: Vec<Entry>) -> Option<usize> {
        let log = &mut self.durable.log;
        if start > 0 && log.get(start - 1)?.term != previous {
            return None;
        }
        let matched = start + entries.len();
        for (place, entry) in (start..).zip(entries) {
            if log.get(place).is_none_or(|known| known.term != entry.term) {
                log.truncate(place);
                log.push(entry);
            }
        }
        Some(matched)
    }

    /// Commits what a majority has, and applies it.
    fn commit(&mut self, out: &mut Output<'_, '_, Self>) {
        if let Role::Leader { matched, .. } = &self.role {
            let mut matched = matched.clone();
            matched[usize::from(self.me)] = self.durable_entries.min(self.durable.log.len());
            matched.sort_unstable();
            let majority = matched[(matched.len() - 1) / 2];
            let term = majority.checked_sub(1).map(|last| self.durable.log[last].term);
            if term == Some(self.durable.term) || self.has(Bug::OldTerm) {
                self.committed = self.committed.max(majority);
            }
        }
        while self.applied < self.committed {
            let entry = &self.durable.log[self.applied];
            self.applied += 1;
            if let Some((request, operation)) = entry.request
                && let Some(answer) = self.store.execute(request, operation)
                && matches!(self.role, Role::Leader { .. })
            {
                out.answer(request, answer);
            }
        }
    }
}
