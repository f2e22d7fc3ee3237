//! A healed majority must make progress while another server can only send, or only receive.

use insta::assert_snapshot;
use protosim_engine::engine::Seed;
use protosim_engine::scenario::Profile;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Servers, Span, Test, Untested};

use crate::SHRINK_RUNS;
use crate::redact::redact;

const HEARTBEAT: Span = Span::from_ms(50);

/// r0 leads while it hears from another server. r1 takes over while r0 sends no heartbeats, and r2
/// while neither does.
#[derive(Debug)]
struct Server {
    me: u8,
    /// Whether a server that hears no other server stops its heartbeats. The bug is to go on.
    steps_down: bool,
    /// When any message arrived last.
    heard: LocalTime,
    /// When the last heartbeat of a server with a lower number arrived.
    outranked: LocalTime,
    deadline: LocalTime,
}

#[derive(Clone, Debug, Hash)]
enum Message {
    Heartbeat,
    /// The sender runs, but does not want to lead.
    Standby,
}

impl Protocol for Server {
    type Message = Message;
    type Operation = ();
    type Answer = ();

    fn boot(me: u8, _: u8, boot: &Boot) -> Self {
        Self { me, steps_down: false, heard: boot.now, outranked: boot.now, deadline: boot.now }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        let has_quorum = now.since(self.heard) < Self::TIMEOUT;
        let is_first = now.since(self.outranked) >= Self::TIMEOUT;
        if let Input::Message { from, message } = input {
            self.heard = now;
            if from < self.me && matches!(message, Message::Heartbeat) {
                self.outranked = now;
            }
        } else if let Input::Request { request, .. } = input {
            if has_quorum && is_first {
                out.answer(request, ());
            }
        } else if matches!(input, Input::Deadline) {
            self.deadline = now.plus(HEARTBEAT);
            let leads = is_first && (has_quorum || !self.steps_down);
            out.send_all(if leads { &Message::Heartbeat } else { &Message::Standby });
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        Some(self.deadline)
    }
}

fn cluster(steps_down: bool) -> Untested<Server> {
    protosim_protocol::test()
        .boot(move |me, servers, boot| Server { steps_down, ..Server::boot(me, servers, boot) })
}

/// The runs have no faults, so only the liveness phase can make a server deaf.
fn calm(test: Test<Server>) -> Test<Server> {
    test.servers(3).profile(Profile::Calm).seeds(0..60).shrink_runs(SHRINK_RUNS)
}

fn test(steps_down: bool) -> Test<Server> {
    let test = cluster(steps_down).operations(|_| ()).model(|()| (), |(): &mut (), ()| ());
    calm(test).clients(1).requests(1).progress_within(Span::from_secs(3))
}

#[test]
fn leader_that_sends_but_does_not_receive_is_reported() {
    assert_snapshot!(redact(&test(false).outcome().unwrap_err().text));
}

#[test]
fn search_with_a_duration_reports_the_leader_that_does_not_receive() {
    // The search ends with its first failure.
    let failed = test(false).duration(Span::from_secs(60)).outcome().unwrap_err();
    assert!(failed.text.contains("requests-answered"), "{failed}");
}

/// The clients of these seeds pause for up to several seconds while the faults last.
#[test]
fn pauses_of_clients_do_not_use_up_the_time_for_progress() {
    let first = Seed::SMALL.start;
    test(true).requests(4).seeds(first..first + 200).outcome().unwrap();
}

#[test]
fn small_seeds_have_shorter_runs() {
    let events = |first: u64| {
        let test = cluster(true).no_clients().seeds(first..first + 20);
        test.outcome().unwrap().events
    };
    assert!(3 * events(Seed::SMALL.start) < 2 * events(0));
}

#[test]
fn leader_that_steps_down_passes() {
    test(true).outcome().unwrap();
}

#[test]
fn test_can_isolate_the_unhealed_servers_instead() {
    test(false).isolate_unhealed_servers().outcome().unwrap();
}

#[test]
fn mute_server_receives_but_is_not_connected() {
    let none_is_mute = |servers: &Servers<'_, Server>| {
        let is_connected = servers.connected().any(|(number, _)| number == 0);
        if !is_connected && servers.can_reach(1, 0) { Err("r0 is mute") } else { Ok(()) }
    };
    let test = cluster(true).no_clients().eventually("none-is-mute", HEARTBEAT, none_is_mute);
    let failed = calm(test).outcome().unwrap_err();
    for words in ["can receive but not send: {r0}", "`.isolate_unhealed_servers()`"] {
        assert!(failed.text.contains(words), "`{words}` is missing in:\n{failed}");
    }
}
