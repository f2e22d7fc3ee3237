use alloc::vec;

use super::*;
use crate::number::OpNumber;

/// A client with its clock and its last effects.
struct Harness {
    client: Client,
    now: Instant,
    effects: ClientEffects,
}

const ME: ClientId = ClientId::new(0xc11e);

const CLUSTER: ClusterId = ClusterId::new(1);

impl Harness {
    fn of(replica_count: u8) -> Self {
        let client = Client::new(Configuration::of(replica_count), CLUSTER, ME, 5);
        Self { client, now: Instant::from_ns(1_000), effects: ClientEffects::new() }
    }

    fn step(&mut self, input: ClientInput) -> Vec<ClientEffect> {
        self.client.step(self.now, input, &mut self.effects);
        self.effects.drain().collect()
    }

    fn submit(&mut self, operation: &[u8]) -> Vec<ClientEffect> {
        self.step(ClientInput::Submit(operation.into()))
    }

    fn receive(&mut self, reply: Reply) -> Vec<ClientEffect> {
        self.step(ClientInput::Message(ClientMessage::Reply(Arc::new(reply))))
    }

    fn evict(&mut self, eviction: Eviction) -> Vec<ClientEffect> {
        self.step(ClientInput::Message(ClientMessage::Eviction(eviction)))
    }

    /// Advances time until the next deadline.
    fn wait(&mut self) -> Vec<ClientEffect> {
        self.now = self.now.max(self.client.deadline().unwrap());
        self.step(ClientInput::Deadline)
    }

    /// A client with session 10 and no open request.
    fn registered(replica_count: u8) -> Self {
        let mut harness = Self::of(replica_count);
        let (request, _) = sent(&harness.wait());
        assert_eq!(
            harness.receive(reply_to(&request, 10, b"")),
            [ClientEffect::Registered { session: Session::new(10) }]
        );
        harness
    }
}

/// The only request that was sent, and its receiver.
fn sent(effects: &[ClientEffect]) -> (Arc<Request>, Vec<u8>) {
    let mut all: Vec<Arc<Request>> = Vec::new();
    let mut to_all = Vec::new();
    for effect in effects {
        if let ClientEffect::Send { to, request } = effect {
            assert!(all.iter().all(|other| other == request), "copies differ");
            all.push(Arc::clone(request));
            to_all.push(to.get());
        }
    }
    (all.pop().expect("a request was sent"), to_all)
}

fn reply_to(request: &Request, op: u64, result: &[u8]) -> Reply {
    let session = match request.operation {
        Operation::Register => Session::new(op),
        Operation::Root
        | Operation::Apply
        | Operation::Read
        | Operation::Batch
        | Operation::Reconfigure => request.session,
    };
    let op = OpNumber::new(op);
    Reply {
        cluster: request.cluster,
        from: ReplicaIndex::new(0),
        view: ViewNumber::ZERO,
        client: request.client,
        session,
        request: request.request,
        request_checksum: request.checksum,
        op,
        checksum: Reply::checksum_of(request.client, session, request.request, op, result),
        result: result.into(),
    }
}

const fn eviction_of(session: u64, view: u64) -> Eviction {
    Eviction {
        cluster: CLUSTER,
        from: ReplicaIndex::new(0),
        view: ViewNumber::new(view),
        client: ME,
        session: Session::new(session),
    }
}

#[test]
fn client_registers_first_and_has_one_open_request() {
    let mut harness = Harness::of(3);
    assert_eq!(harness.client.deadline(), Some(Instant::ZERO));

    // The client registers before it sends the operation.
    let (register, to) = sent(&harness.submit(b"put a 1"));
    assert_eq!(
        (register.operation, register.session, to),
        (Operation::Register, Session::ZERO, vec![0])
    );
    assert_eq!(harness.submit(b"put a 2"), [ClientEffect::Ignored(ClientIgnored::Busy)]);

    let registration = reply_to(&register, 7, b"");
    let effects = harness.receive(registration.clone());
    assert_eq!(effects[0], ClientEffect::Registered { session: Session::new(7) });
    let (first, _) = sent(&effects);
    assert_eq!(
        (first.session, first.request.get(), &*first.body),
        (Session::new(7), 1, &b"put a 1"[..])
    );
    assert_eq!(first.parent, registration.checksum);

    let answer = reply_to(&first, 8, b"done");
    let (request, result, op) = (RequestNumber::new(1), (*b"done").into(), OpNumber::new(8));
    let completed = ClientEffect::Completed { request, result, op };
    assert_eq!(harness.receive(answer.clone()), [completed]);
    assert_eq!(harness.client.deadline(), None);

    let (second, _) = sent(&harness.submit(b"get a"));
    assert_eq!((second.request.get(), second.parent), (2, answer.checksum));
    // The primary needs the checksum of the last reply to detect a skipped request.
}

#[test]
fn read_has_a_number_but_leaves_the_chain_of_replies() {
    let mut harness = Harness::registered(3);
    let (first, _) = sent(&harness.submit(b"put a 1"));
    let answer = reply_to(&first, 11, b"done");
    harness.receive(answer.clone());

    let (read, to) = sent(&harness.step(ClientInput::Read((*b"get a").into())));
    assert_eq!((read.operation, read.request.get(), to), (Operation::Read, 2, vec![0]));
    let reply = Arc::new(reply_to(&read, 11, b"1"));
    let effects = harness.step(ClientInput::Message(ClientMessage::ReadReply(reply)));
    assert!(matches!(&effects[..], [ClientEffect::Completed { .. }]), "{effects:?}");

    let (next, _) = sent(&harness.submit(b"put a 2"));
    assert_eq!((next.request.get(), next.parent), (3, answer.checksum));
    // The replicas don't record reads, so the next request has to name the last logged reply.
}

#[test]
fn read_without_a_reply_goes_through_the_log() {
    let mut harness = Harness::registered(3);
    let (read, _) = sent(&harness.step(ClientInput::Read((*b"get a").into())));
    let (logged, _) = sent(&harness.wait());
    assert_eq!((logged.operation, &*logged.body), (Operation::Apply, &b"get a"[..]));
    assert!(logged.request > read.request);
    // A late reply to the read must not complete the logged request.
    let late = Arc::new(reply_to(&read, 11, b"1"));
    let effects = harness.step(ClientInput::Message(ClientMessage::ReadReply(late)));
    assert_eq!(effects, [ClientEffect::Ignored(ClientIgnored::WrongRequest)]);
    assert!(!harness.client.is_ready());
}

#[test]
fn refused_request_is_repeated_later_and_to_the_same_replicas() {
    let mut harness = Harness::registered(5);
    let (request, to) = sent(&harness.submit(b"x"));
    let refusal = Refusal {
        cluster: request.cluster,
        from: ReplicaIndex::new(0),
        view: ViewNumber::ZERO,
        client: ME,
        request_checksum: request.checksum,
        reason: RefusalReason::Busy,
    };
    for _ in 0..5 {
        let refusal = ClientInput::Message(ClientMessage::Refusal(refusal));
        assert_eq!(harness.step(refusal.clone()), [ClientEffect::Busy]);
        assert_eq!(harness.step(refusal), [ClientEffect::Ignored(ClientIgnored::WrongRequest)]);
        let (again, to_again) = sent(&harness.wait());
        assert_eq!((again, &to_again), (Arc::clone(&request), &to));
        // More copies would add to the load of a cluster that has too much of it.
    }
}

#[test]
fn retries_back_off_and_go_to_more_replicas() {
    let mut harness = Harness::registered(5);
    let (request, to) = sent(&harness.submit(b"x"));
    assert_eq!(to, [0]);
    let base = Configuration::of(5).timeouts.retry_request.as_ns();
    for retry in 0u32..40 {
        let wait = harness.client.deadline().unwrap().since(harness.now).as_ns();
        let around = base << retry.min(3);
        assert!((around / 2..around / 2 + around).contains(&wait), "retry {retry}: {wait}");
        assert!(wait <= Client::retry_wait_max(&Configuration::of(5)).as_ns());
        let (again, to) = sent(&harness.wait());
        assert_eq!(again, request);
        let expected: &[u8] = if retry == 0 { &[0, 1] } else { &[0, 1, 2, 3, 4] };
        assert_eq!(to, expected);
    }
    // A reply resets the backoff of the next request.
    harness.receive(reply_to(&request, 11, b""));
    let (_, to) = sent(&harness.submit(b"y"));
    assert_eq!(to, [0]);
    assert!(harness.client.deadline().unwrap().since(harness.now).as_ns() < 2 * base);
    // A client that asked only one replica would wait for a crashed primary forever.
}

#[test]
fn early_deadline_changes_nothing() {
    let mut harness = Harness::registered(3);
    harness.submit(b"x");
    let deadline = harness.client.deadline();
    assert_eq!(harness.step(ClientInput::Deadline), []);
    assert_eq!(harness.client.deadline(), deadline);
    // A caller with one timer for many clients may call too early. That must not cause more
    // messages.
}

#[test]
fn client_learns_the_primary_from_replies() {
    let mut harness = Harness::registered(3);
    let (request, _) = sent(&harness.submit(b"x"));
    let from = ReplicaIndex::new(2);
    harness.receive(Reply { from, view: ViewNumber::new(5), ..reply_to(&request, 11, b"") });
    let (request, to) = sent(&harness.submit(b"y"));
    assert_eq!((request.view.get(), to), (5, vec![2]));
    harness.receive(Reply { from, view: ViewNumber::new(4), ..reply_to(&request, 12, b"") });
    assert_eq!(harness.client.view(), ViewNumber::new(5));
    let (request, to) = sent(&harness.submit(b"z"));
    assert_eq!((request.view.get(), to), (5, vec![2]));
    // Returning to the primary of an older view would cost a retry each time.
}

#[test]
fn client_also_sends_to_the_backup_that_replied_last() {
    let mut harness = Harness::registered(5);
    let (request, _) = sent(&harness.submit(b"x"));
    let by_backup = Reply { from: ReplicaIndex::new(3), ..reply_to(&request, 11, b"") };
    harness.receive(by_backup);
    let (request, to) = sent(&harness.submit(b"y"));
    assert_eq!(to, [0, 3]);
    assert_eq!(sent(&harness.wait()).1, [0, 1, 3]);
    harness.receive(reply_to(&request, 12, b""));
    assert_eq!(sent(&harness.submit(b"z")).1, [0], "the primary replies again");
    // Without the backup, a client that cannot reach the primary would wait for a retry with each
    // request.
}

#[test]
fn each_invalid_reply_is_ignored_with_its_reason() {
    let mut harness = Harness::registered(3);
    let (request, _) = sent(&harness.submit(b"x"));
    let right = reply_to(&request, 11, b"done");
    let sealed = |mut reply: Reply| {
        let Reply { client, session, request, op, .. } = reply;
        reply.checksum = Reply::checksum_of(client, session, request, op, &reply.result);
        reply
    };
    let wrong = [
        (Reply { cluster: ClusterId::new(2), ..right.clone() }, ClientIgnored::WrongCluster),
        (Reply { from: ReplicaIndex::new(3), ..right.clone() }, ClientIgnored::WrongReplica),
        (sealed(Reply { client: ClientId::new(1), ..right.clone() }), ClientIgnored::WrongClient),
        (sealed(Reply { session: Session::new(9), ..right.clone() }), ClientIgnored::WrongSession),
        (
            sealed(Reply { request: RequestNumber::new(2), ..right.clone() }),
            ClientIgnored::WrongRequest,
        ),
        (
            Reply { request_checksum: Checksum::ZERO, ..right.clone() },
            ClientIgnored::WrongRequestChecksum,
        ),
        (Reply { result: (*b"dome").into(), ..right }, ClientIgnored::WrongChecksum),
    ];
    for (reply, reason) in wrong {
        assert_eq!(harness.receive(reply), [ClientEffect::Ignored(reason)]);
    }
    assert!(matches!(harness.receive(right.clone())[..], [ClientEffect::Completed { .. }]));
    // The client ignores the duplicate.
    let again = ClientEffect::Ignored(ClientIgnored::WrongRequest);
    assert_eq!(harness.receive(right), [again]);
    // Accepting any of these would report an execution that never happened.
}

#[test]
fn session_is_the_op_number_of_its_registration() {
    let mut harness = Harness::of(3);
    let (register, _) = sent(&harness.wait());
    let mut reply = reply_to(&register, 7, b"");
    reply.session = Session::new(6);
    let Reply { client, session, request, op, .. } = reply;
    reply.checksum = Reply::checksum_of(client, session, request, op, &reply.result);
    assert_eq!(harness.receive(reply), [ClientEffect::Ignored(ClientIgnored::WrongSession)]);
    let none = reply_to(&register, 0, b"");
    assert_eq!(harness.receive(none), [ClientEffect::Ignored(ClientIgnored::WrongSession)]);
    assert_eq!(harness.client.session(), None);
    // Two sessions with one number could receive each other's replies.
}

#[test]
fn eviction_ends_the_client_and_reports_its_open_request() {
    let mut harness = Harness::registered(3);
    let (request, _) = sent(&harness.submit(b"x"));
    let effects = harness.evict(eviction_of(10, 0));
    let unanswered = Some(RequestNumber::new(1));
    assert_eq!(effects, [ClientEffect::Evicted { session: Session::new(10), unanswered }]);
    assert_eq!(harness.client.deadline(), None);
    assert_eq!(harness.step(ClientInput::Deadline), []);
    assert_eq!(harness.submit(b"y"), [ClientEffect::Ignored(ClientIgnored::Evicted)]);
    // A late reply is ignored, and the request is not repeated in another session.
    let late = reply_to(&request, 11, b"");
    assert_eq!(harness.receive(late), [ClientEffect::Ignored(ClientIgnored::WrongRequest)]);
    // Repeating the request in a new session could execute it twice.
}

#[test]
fn eviction_of_another_session_or_an_older_view_is_ignored() {
    let mut harness = Harness::registered(3);
    let (request, _) = sent(&harness.submit(b"x"));
    harness.receive(Reply { view: ViewNumber::new(4), ..reply_to(&request, 11, b"") });
    let cases = [
        (eviction_of(9, 4), ClientIgnored::WrongSession),
        (eviction_of(10, 3), ClientIgnored::OlderView),
        (Eviction { client: ClientId::new(2), ..eviction_of(10, 4) }, ClientIgnored::WrongClient),
        (
            Eviction { cluster: ClusterId::new(2), ..eviction_of(10, 4) },
            ClientIgnored::WrongCluster,
        ),
    ];
    for (eviction, reason) in cases {
        assert_eq!(harness.evict(eviction), [ClientEffect::Ignored(reason)]);
    }
    let gone = ClientEffect::Evicted { session: Session::new(10), unanswered: None };
    assert_eq!(harness.evict(eviction_of(10, 4)), [gone]);
    // There is no session yet, so a late eviction must not stop the registration.
    let mut harness = Harness::of(3);
    harness.wait();
    let stale = harness.evict(eviction_of(0, 9));
    assert_eq!(stale, [ClientEffect::Ignored(ClientIgnored::WrongSession)]);
}

#[test]
fn client_rejects_an_operation_that_is_too_large() {
    let mut harness = Harness::registered(1);
    let size_max = usize::try_from(Configuration::of(1).body_size_max).unwrap();
    let too_large = harness.submit(&vec![0; size_max + 1]);
    assert_eq!(too_large, [ClientEffect::Ignored(ClientIgnored::TooLarge)]);
    let (request, to) = sent(&harness.submit(&vec![0; size_max]));
    assert_eq!((request.request.get(), to), (1, vec![0]));
    let (_, to) = sent(&harness.wait());
    assert_eq!(to, [0]);
    // Replicas ignore a larger operation, so the client would repeat it forever.
}

/// A client that has asked all replicas for their cluster. The function gives it an answer.
fn asking() -> impl FnMut(u8, u64) -> Vec<ClientEffect> {
    let mut harness = Harness::of(3);
    harness.client = Client::new(Configuration::of(3), ClusterId::NONE, ME, 5);
    let (register, to) = sent(&harness.submit(b"put a 1"));
    assert_eq!((register.cluster, to), (ClusterId::NONE, vec![0, 1, 2]));
    move |from, cluster| {
        harness.step(ClientInput::Message(ClientMessage::Introduction(Introduction {
            cluster: ClusterId::new(cluster),
            from: ReplicaIndex::new(from),
            view: ViewNumber::new(4),
            client: ME,
            // A cluster that was restored from a backup has a single member.
            members: ReplicaSet::of(|it| it.get() == from),
        })))
    }
}

#[test]
fn late_answer_of_an_outvoted_initial_member_is_no_error() {
    let mut introduce = asking();
    introduce(1, 1);
    introduce(2, 1);
    assert_eq!(introduce(0, 9), []);
    assert!(matches!(introduce(0, 9)[..], [ClientEffect::OtherCluster { .. }]));
}

#[test]
fn client_believes_no_majority_of_different_views() {
    let mut harness = Harness::of(3);
    harness.client = Client::new(Configuration::of(3), ClusterId::NONE, ME, 5);
    harness.submit(b"put a 1");
    for (from, view, known) in [(1, 1, ClusterId::NONE), (0, 3, ClusterId::NONE), (1, 3, CLUSTER)] {
        let (from, view) = (ReplicaIndex::new(from), ViewNumber::new(view));
        let members = ReplicaSet::first(3);
        let introduction = Introduction { cluster: CLUSTER, from, view, client: ME, members };
        harness.step(ClientInput::Message(ClientMessage::Introduction(introduction)));
        assert_eq!(harness.client.cluster(), known);
    }
}

#[test]
fn client_without_a_cluster_believes_a_majority() {
    let mut introduce = asking();
    // The address of r2 belongs to another cluster by now.
    assert_eq!(introduce(2, 9), []);
    assert_eq!(introduce(0, 1), []);
    let (register, to) = sent(&introduce(1, 1));
    assert_eq!((register.cluster, register.view.get()), (CLUSTER, 4));
    assert_eq!(to, [0, 1], "the last replier and the primary of view 4");
    let other = ClusterId::new(9);
    let refused = ClientEffect::OtherCluster { replica: ReplicaIndex::new(2), cluster: other };
    assert_eq!(introduce(2, 9), [refused]);
    // With the first answer alone, the client would read the data of another cluster.
}

#[test]
fn client_reports_a_cluster_that_too_few_addresses_confirm() {
    let mut harness = Harness::of(3);
    harness.client = Client::new(Configuration::of(3), ClusterId::NONE, ME, 5);
    harness.submit(b"put a 1");
    let from = ReplicaIndex::new(0);
    for (members, is_reported) in [(ReplicaSet::first(3), false), (ReplicaSet::first(1), true)] {
        let view = ViewNumber::ZERO;
        let introduction = Introduction { cluster: CLUSTER, from, view, client: ME, members };
        harness.step(ClientInput::Message(ClientMessage::Introduction(introduction)));
        let effects: Vec<_> = (0..8).flat_map(|_| harness.wait()).collect();
        assert_eq!(effects.contains(&ClientEffect::Unconfirmed { cluster: CLUSTER }), is_reported);
        assert_eq!(harness.client.cluster(), ClusterId::NONE, "the client never guesses");
    }
}
