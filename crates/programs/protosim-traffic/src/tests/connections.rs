//! Sides, retransmissions, and the end of a connection.

use protosim_engine::engine::Span;
use protosim_kernel::Control;

use super::{Link, segment};
use crate::Side::{Client, Server};
use crate::connection::LINGERING_MAX;
use crate::wire::Engine;
use crate::{Detail, Position, Segment};

const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";

#[test]
fn position_tells_who_has_spoken_last_and_when() {
    let mut link = Link::open(Detail::Connections);
    assert_eq!(link.send(Client, b"a").position, Some(Position::First));
    let pause = Span::from_secs(3);
    link.now = link.now.plus(pause);
    assert_eq!(link.signal(Server, Control::Ack).position, None);
    assert_eq!(link.send(Client, b"b").position, Some(Position::AfterOwn(pause)));
    assert_eq!(link.send(Server, b"c").position, Some(Position::AfterPeer));
}

#[test]
fn repeated_handshake_does_not_make_old_data_new() {
    let mut link = Link::open(Detail::Connections);
    link.send(Client, PING);
    link.signal(Server, Control::SynAck);
    assert!(!link.resend(Client, PING).has_new_data());
}

#[test]
fn sequence_numbers_wrap_around() {
    let mut link = Link::open(Detail::Connections);
    let is_new = [u32::MAX, 1, u32::MAX]
        .map(|end| link.observe(&segment(Client, Control::Ack, end.into(), b"ab")).has_new_data());
    assert_eq!(is_new, [true, true, false]);
}

#[test]
fn retransmission_with_further_bytes_yields_only_those() {
    let mut link = Link::open(Detail::Statements);
    link.send(Client, PING);
    let both = link.observe(&segment(Client, Control::Ack, 2 * PING.len() as u64, &PING.repeat(2)));
    assert_eq!(both.events().len(), 1);
}

#[test]
fn gap_ends_the_decoding_and_is_reported() {
    let mut link = Link::open(Detail::Statements);
    link.send(Client, PING);
    assert!(link.observe(&segment(Client, Control::Ack, 1000, PING)).events().is_empty());
    assert_eq!(Vec::from_iter(link.traffic.undecoded()), [(Engine::Redis, "a gap in the stream")]);
}

#[test]
fn payloads_are_decoded_only_on_request() {
    let mut link = Link::open(Detail::Connections);
    let mut fork = link.clone();
    let plain = link.send(Client, PING);
    assert!(plain.decoded.is_none() && plain.begins.is_none());

    fork.traffic.require(Detail::Exchanges);
    let [first, second] = fork.send(Client, PING).split();
    assert_eq!(first.request().unwrap().name, "PING");
    assert!(first.events().is_empty() && second.begins.is_none());
    assert_eq!(second.events().len(), 1);
}

#[test]
fn only_closed_connections_are_forgotten_and_not_at_once() {
    let close_many_others = |link: &mut Link| {
        for tag in (10..).take(LINGERING_MAX) {
            for control in [Control::SynAck, Control::Reset] {
                let mut other = segment(Server, control, 0, &[]);
                other.from.tag = tag;
                link.observe(&other);
            }
        }
    };
    let mut link = Link::open(Detail::Connections);
    link.signal(Client, Control::Fin);
    close_many_others(&mut link);
    link.signal(Server, Control::Fin);
    assert_eq!(link.signal(Client, Control::Reset).sender, Some(Client));
    close_many_others(&mut link);
    assert_eq!(link.signal(Client, Control::Reset).sender, None);
}

#[test]
fn datagrams_are_always_new_and_their_ports_tell_the_server() {
    let mut link = Link::open(Detail::Exchanges);
    let mut datagram = Segment { control: None, ..segment(Client, Control::Ack, 0, b"a") };
    datagram.from.port = 53;
    for _ in 0..2 {
        let annotation = link.observe(&datagram);
        assert_eq!(annotation.sender, Some(Server));
        assert!(annotation.has_new_data());
    }
}
