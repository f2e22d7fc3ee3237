//! Tests on the traffic that `recordings/record.py` has recorded between real clients and servers.

mod connections;
mod exchanges;
mod http;
mod wire;

use std::collections::BTreeMap;
use std::fs;

use protosim_engine::engine::Time;
use protosim_kernel::Control;

use crate::{Annotation, Detail, Endpoint, Segment, Side, Traffic};

type Segments = Vec<(Side, Vec<u8>)>;

fn recordings() -> BTreeMap<String, Segments> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir("src/tests/recordings").unwrap().map(Result::unwrap) {
        if let Some(name) = entry.file_name().to_str().unwrap().strip_suffix(".txt") {
            let text = fs::read_to_string(entry.path()).unwrap();
            all.insert(name.to_owned(), text.lines().map(parse_line).collect());
        }
    }
    all
}

fn parse_line(line: &str) -> (Side, Vec<u8>) {
    let mut parts = line[1..].split('%');
    let mut bytes = Vec::from(parts.next().unwrap());
    for part in parts {
        bytes.push(u8::from_str_radix(&part[..2], 16).unwrap());
        bytes.extend(&part.as_bytes()[2..]);
    }
    (if line.starts_with('>') { Side::Client } else { Side::Server }, bytes)
}

/// A login to PostgreSQL, and a query.
fn postgres_query(sql: &str) -> [Vec<u8>; 2] {
    let length = u32::try_from(sql.len() + 5).unwrap().to_be_bytes();
    let query = [&b"Q"[..], &length, sql.as_bytes(), b"\0"].concat();
    [b"\0\0\0\x10\0\x03\0\0user\0a\0\0".to_vec(), query]
}

/// The client has the lower port, so that a guess from the ports would be wrong.
fn segment(side: Side, control: Control, end: u64, data: &[u8]) -> Segment<'_> {
    let ends = [Endpoint { port: 700, tag: 1 }, Endpoint { port: 50_051, tag: 2 }];
    let own = side as usize;
    Segment { from: ends[own], to: ends[1 - own], control: Some(control), end, data }
}

/// One connection, after its handshake.
#[derive(Clone)]
struct Link {
    traffic: Traffic,
    now: Time,
    sent: [u64; 2],
}

impl Link {
    fn open(detail: Detail) -> Self {
        let mut link = Self { traffic: Traffic::new(detail), now: Time::ZERO, sent: [0; 2] };
        link.signal(Side::Server, Control::SynAck);
        link
    }

    fn observe(&mut self, segment: &Segment<'_>) -> Annotation {
        self.traffic.observe(self.now, segment, &|text| text)
    }

    fn signal(&mut self, side: Side, control: Control) -> Annotation {
        self.observe(&segment(side, control, self.sent[side as usize], &[]))
    }

    fn send(&mut self, side: Side, data: &[u8]) -> Annotation {
        self.sent[side as usize] += data.len() as u64;
        self.resend(side, data)
    }

    /// Sends the last bytes of a stream again.
    fn resend(&mut self, side: Side, data: &[u8]) -> Annotation {
        self.observe(&segment(side, Control::Ack, self.sent[side as usize], data))
    }
}

/// Sends the data in pieces of at most `size` bytes, and each piece twice.
fn replay(segments: &Segments, size: usize) -> Vec<Annotation> {
    let mut link = Link::open(Detail::Exchanges);
    let mut annotations = Vec::new();
    for (side, data) in segments {
        for piece in data.chunks(size) {
            let first = link.send(*side, piece);
            assert!(first.has_new_data());
            assert_eq!(first.sender, Some(*side));

            let again = link.resend(*side, piece);
            assert!(!again.has_new_data() && again.begins.is_none() && again.events().is_empty());
            if let Some(shown) = again.decoded {
                assert_eq!(*shown.events, *first.events());
            }
            annotations.push(first);
        }
    }
    annotations
}
