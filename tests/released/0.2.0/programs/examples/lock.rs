//! A replicated lock service with fencing tokens: each grant has a larger token than all before it,
//! so that a resource can refuse the requests of an earlier holder.
//!
//! `BUG=lease` plants an honest mistake. The leader answers questions alone, because its followers
//! have promised not to elect another one for a while. It measures that while with its own clock.
//!
//! ```text
//! BUG=lease cargo run -p protosim --example lock -- sweep --seeds 0..500
//! ```

#![expect(clippy::wildcard_enum_match_arm, reason = "a server ignores what is no longer relevant")]
#![expect(clippy::disallowed_methods, reason = "the environment chooses the planted bug")]

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use protosim::{Boot, Draw, Fields, Input, LocalTime, Output, Protocol, Request, Span, Test, same};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Operation {
    Acquire,
    Release,
    /// Asks who holds the lock.
    Ask,
}

/// A token, or none: the lock was refused, was not held, or is free.
type Answer = Option<u64>;

/// The replicated state. Each change replaces it as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct State {
    /// The leader that made this version, and its number.
    version: (u64, u64),
    /// The largest token.
    last: u64,
    holder: Option<u64>,
    /// The last request of each client, and its answer.
    answers: BTreeMap<u64, (u32, Answer)>,
}

#[derive(Clone, Debug)]
enum Message {
    /// Asks for a vote in this term.
    Vote(u64),
    /// A vote, with the state of the voter.
    Voted(u64, State),
    /// The current state of the leader, also as a sign of life. The time is that of the leader.
    Copy(u64, State, LocalTime),
    /// The version is durable. The time is that of the copy.
    Copied(u64, (u64, u64), LocalTime),
    /// Asks whether the receiver would vote. A server that can send but not receive gets no reply,
    /// so it never begins an election that would hold up the others.
    PreVote,
    /// The sender would vote.
    PreVoted,
}

#[derive(Debug)]
enum Role {
    Follower,
    /// The servers that would vote.
    PreCandidate(BTreeSet<u8>),
    /// The states of the voters.
    Candidate(BTreeMap<u8, State>),
    Leader {
        /// What each server has, and when the leader sent it.
        copied: BTreeMap<u8, ((u64, u64), LocalTime)>,
        /// The requests to answer once the current version is durable.
        open: Vec<Request>,
        /// The holder in the last version that a majority has.
        holder: Option<u64>,
        /// The followers that have replied since the last quorum check.
        heard: BTreeSet<u8>,
        /// The time of the next quorum check.
        check_at: LocalTime,
    },
}

#[derive(Debug)]
struct Lock {
    me: u8,
    servers: u8,
    trusts_lease: bool,
    term: u64,
    state: State,
    role: Role,
    /// When to send signs of life, or to begin an election.
    deadline: LocalTime,
    /// No vote before this time: the promise to the leader.
    promised: LocalTime,
    /// When the current holder must have released the lock.
    expires: LocalTime,
}

const HEARTBEAT: Span = Span::from_ms(30);
const HOLD: Span = Span::from_ms(400);
/// A leader must hear from a majority within this time.
const QUORUM_CHECK: Span = Lock::TIMEOUT.times(2);

impl Lock {
    fn majority(&self) -> usize {
        usize::from(self.servers) / 2 + 1
    }

    /// Makes term and state durable before anything else happens.
    fn save(&self, out: &mut Output<'_, '_, Self>) {
        out.save_and_wait(&(self.term, &self.state));
    }

    fn copy(&mut self, now: LocalTime, out: &mut Output<'_, '_, Self>) {
        self.deadline = now.plus(HEARTBEAT);
        out.send_all(&Message::Copy(self.term, self.state.clone(), now));
    }

    /// Sends signs of life, or steps down. A leader that can send but not receive would otherwise
    /// keep its followers from electing another one.
    fn heartbeat(&mut self, now: LocalTime, out: &mut Output<'_, '_, Self>) {
        let majority = self.majority();
        let Role::Leader { heard, check_at, .. } = &mut self.role else { return };
        if now >= *check_at {
            if heard.len() + 1 < majority {
                return self.follow(now, self.term);
            }
            heard.clear();
            *check_at = now.plus(QUORUM_CHECK);
        }
        self.copy(now, out);
    }

    fn start_election(&mut self, now: LocalTime, out: &mut Output<'_, '_, Self>) {
        self.follow(now, self.term + 1);
        self.role = Role::Candidate(BTreeMap::from([(self.me, self.state.clone())]));
        self.save(out);
        out.send_all(&Message::Vote(self.term));
    }

    fn follow(&mut self, now: LocalTime, term: u64) {
        (self.term, self.role) = (term, Role::Follower);
        self.deadline = now.plus(Self::TIMEOUT.percent(100 + 40 * u64::from(self.me)));
    }

    fn request(
        &mut self,
        now: LocalTime,
        request: Request,
        operation: Operation,
        out: &mut Output<'_, '_, Self>,
    ) {
        let majority = self.majority();
        let Role::Leader { copied, open, holder, .. } = &mut self.role else { return };
        let mut times: Vec<LocalTime> = copied.values().map(|(_, sent)| *sent).collect();
        times.sort_unstable();
        // With its own, this is a majority.
        let has_lease = (times.iter().rev().nth(majority.saturating_sub(2)))
            .is_some_and(|sent| now < sent.plus(Self::TIMEOUT));
        if self.trusts_lease && has_lease && operation == Operation::Ask {
            return out.answer(request, *holder);
        }
        let state = &mut self.state;
        let is_known =
            state.answers.get(&request.client).is_some_and(|(last, _)| *last >= request.number);
        if !is_known {
            let answer = match operation {
                Operation::Acquire if state.holder.is_some() && now < self.expires => None,
                Operation::Acquire => {
                    self.expires = now.plus(HOLD);
                    state.last += 1;
                    state.holder = Some(state.last);
                    state.holder
                }
                Operation::Release => state.holder.take(),
                Operation::Ask => state.holder,
            };
            state.answers.insert(request.client, (request.number, answer));
            state.version.1 += 1;
        }
        open.push(request);
        self.save(out);
        self.copy(now, out);
    }

    fn message(
        &mut self,
        now: LocalTime,
        from: u8,
        message: Message,
        out: &mut Output<'_, '_, Self>,
    ) {
        let majority = self.majority();
        match message {
            Message::PreVote if now >= self.promised => out.send(from, Message::PreVoted),
            Message::PreVoted => {
                let Role::PreCandidate(voters) = &mut self.role else { return };
                voters.insert(from);
                if voters.len() >= majority {
                    self.start_election(now, out);
                }
            }
            Message::Vote(term) if term > self.term && now >= self.promised => {
                self.follow(now, term);
                self.save(out);
                out.send(from, Message::Voted(term, self.state.clone()));
            }
            Message::Voted(term, state) if term == self.term => {
                let Role::Candidate(votes) = &mut self.role else { return };
                votes.insert(from, state);
                if votes.len() >= majority {
                    let newest = votes.values().max_by_key(|state| state.version);
                    self.state = newest.expect("a majority has voted").clone();
                    self.state.version = (term, 0);
                    self.expires = now.plus(HOLD);
                    self.role = Role::Leader {
                        copied: BTreeMap::new(),
                        open: Vec::new(),
                        holder: self.state.holder,
                        heard: BTreeSet::new(),
                        check_at: now.plus(QUORUM_CHECK),
                    };
                    self.save(out);
                    self.copy(now, out);
                }
            }
            Message::Copy(term, state, sent) if term >= self.term => {
                self.follow(now, term);
                self.promised = now.plus(Self::TIMEOUT);
                if state.version > self.state.version {
                    self.state = state;
                    self.save(out);
                }
                out.send(from, Message::Copied(term, self.state.version, sent));
            }
            Message::Copied(term, version, sent) if term == self.term => {
                let Role::Leader { copied, open, holder, heard, .. } = &mut self.role else {
                    return;
                };
                heard.insert(from);
                let known = copied.entry(from).or_insert((version, sent));
                *known = (known.0.max(version), known.1.max(sent));
                let copies = copied.values().filter(|(copy, _)| *copy == self.state.version);
                if copies.count() + 1 >= majority {
                    *holder = self.state.holder;
                    for request in open.drain(..) {
                        let (number, answer) = self.state.answers[&request.client];
                        if number == request.number {
                            out.answer(request, answer);
                        }
                    }
                }
            }
            _ => {}
        }
    }
}

impl Protocol for Lock {
    type Message = Message;
    type Operation = Operation;
    type Answer = Answer;

    const NAME: &'static str = "lock";
    const COMMAND: &'static str = "cargo run -p protosim --example lock --";
    const VARIABLES: &'static [&'static str] = &["BUG"];
    const MESSAGES: &'static [&'static str] =
        &["Vote", "Voted", "Copy", "Copied", "PreVote", "PreVoted"];
    const DURABLE_BYTES: u32 = 4_000;
    const IS_LEADER: Option<fn(&Self) -> bool> =
        Some(|server| matches!(server.role, Role::Leader { .. }));

    fn boot(me: u8, servers: u8, boot: &Boot) -> Self {
        Self {
            me,
            servers,
            trusts_lease: false,
            term: 0,
            state: State::default(),
            role: Role::Follower,
            deadline: LocalTime::MAX,
            // It may have promised something just before it crashed.
            promised: boot.now.plus(Self::TIMEOUT),
            expires: boot.now,
        }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Start => {
                (self.term, self.state) = out.load().unwrap_or_default();
                self.follow(now, self.term);
            }
            Input::Request { request, operation } => self.request(now, request, operation, out),
            Input::Message { from, message } => self.message(now, from, message, out),
            Input::Deadline if matches!(self.role, Role::Leader { .. }) => self.heartbeat(now, out),
            Input::Deadline if now < self.promised => self.deadline = self.promised,
            Input::Deadline => {
                self.follow(now, self.term);
                self.role = Role::PreCandidate(BTreeSet::from([self.me]));
                out.send_all(&Message::PreVote);
            }
            _ => {}
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        Some(self.deadline)
    }

    fn message_kind(message: &Message) -> u8 {
        match message {
            Message::Vote(_) => 0,
            Message::Voted(..) => 1,
            Message::Copy(..) => 2,
            Message::Copied(..) => 3,
            Message::PreVote => 4,
            Message::PreVoted => 5,
        }
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("term", self.term);
        fields.add("version", format!("{:?}", self.state.version));
        fields.add("holder", format!("{:?}", self.state.holder));
    }
}

/// The largest token and the holder.
type Model = (u64, Option<u64>);

/// The states that are possible after an answer. A lock can expire at any time.
fn allowed(state: &Model, operation: &Operation, answer: Option<&Answer>) -> Vec<Model> {
    let (last, holder) = *state;
    let next = last + 1;
    let (granted, free) = ((next, Some(next)), (last, None));
    match (operation, answer) {
        (Operation::Acquire, Some(None)) => holder.map(|_| *state).into_iter().collect(),
        (Operation::Acquire, Some(Some(token))) => {
            (*token == next).then_some(granted).into_iter().collect()
        }
        (Operation::Release | Operation::Ask, Some(None)) => vec![free],
        (Operation::Release, Some(token)) => {
            (*token == holder).then_some(free).into_iter().collect()
        }
        (Operation::Ask, Some(token)) => (*token == holder).then_some(*state).into_iter().collect(),
        // The client does not know what happened.
        (Operation::Acquire, None) => vec![*state, granted],
        (Operation::Release, None) => vec![*state, free],
        (Operation::Ask, None) => vec![*state],
    }
}

fn draw(draw: &mut Draw) -> Operation {
    *draw.pick(&[Operation::Acquire, Operation::Release, Operation::Ask, Operation::Ask])
}

fn test(trusts_lease: bool) -> Test<Lock> {
    protosim::test()
        .boot(move |me, servers, boot| Lock { trusts_lease, ..Lock::boot(me, servers, boot) })
        .operations(draw)
        .nondeterministic_model(|_| (), allowed)
        .always("one-leader-per-term", |leaders: &mut BTreeMap<u64, u8>, servers| {
            let (me, lock): (u8, &Lock) = servers.latest();
            if matches!(lock.role, Role::Leader { .. }) {
                same(leaders, lock.term, me)
            } else {
                Ok(())
            }
        })
}

fn main() -> ExitCode {
    test(std::env::var("BUG").is_ok_and(|bug| bug == "lease")).main()
}

#[cfg(test)]
mod tests {
    #[test]
    fn tokens_are_safe_with_wrong_clocks() {
        super::test(false).seeds(0..40).run();
    }

    #[test_kind::slow]
    fn tokens_are_safe_under_more_seeds() {
        super::test(false).seeds(40..300).run();
        super::test(false).request_timeout(super::HOLD).seeds(20..100).run();
    }

    /// The history then allows both: the request took effect, or never will.
    #[test]
    fn clients_may_give_up() {
        super::test(false).request_timeout(super::HOLD).seeds(0..20).run();
    }

    #[test_kind::slow]
    fn trusted_lease_is_found() {
        let failed = super::test(true).seeds(0..500).shrink_runs(100).outcome().unwrap_err();
        assert!(failed.to_string().contains("linearizable"), "{failed}");
    }
}
