//! Whole HTTP messages, and what their first segments reveal.

use protosim_kernel::Control;

use super::{Segments, recordings, segment};
use crate::http::{Conversation, Head};
use crate::{Side, payload};

/// Cuts each segment into pieces, which arrive in reverse order, and then again in order.
fn answered_requests(segments: &Segments, size: usize) -> Vec<String> {
    let mut conversation = Conversation::default();
    let mut sent = [0; 2];
    let mut lines = Vec::new();
    for (side, data) in segments {
        let mut pieces = Vec::new();
        for piece in data.chunks(size) {
            sent[*side as usize] += piece.len() as u64;
            pieces.push(segment(*side, Control::Ack, sent[*side as usize], piece));
        }
        for piece in pieces.iter().rev().chain(&pieces) {
            if *side == Side::Client {
                conversation.read_requests(piece);
                continue;
            }
            for (request, status) in conversation.read_responses(piece) {
                let body = String::from_utf8_lossy(&request.body);
                lines.push(format!("{} [{body}] {status}", request.route()));
            }
        }
    }
    lines
}

#[test]
fn nothing_after_a_switch_of_protocols_is_taken_for_http() {
    let request = b"GET /chat HTTP/1.1\r\nUpgrade: tunnel\r\n\r\n";
    let segments = vec![
        (Side::Client, request.to_vec()),
        (Side::Server, b"HTTP/1.1 101 Switching Protocols\r\n\r\n".to_vec()),
        (Side::Client, request.to_vec()),
        (Side::Server, b"HTTP/1.1 204 No Content\r\n\r\n".to_vec()),
    ];
    assert_eq!(answered_requests(&segments, 7), ["GET /chat [] 101"]);
}

#[test]
fn messages_are_found_in_split_reordered_and_repeated_segments() {
    let expected = [
        "POST /orders [item=tea] 201",
        "GET /orders [] 200",
        "PUT /orders/*/pay [cents=250] 503",
        "DELETE /orders/* [] 204",
    ];
    for name in ["http-curl", "http-python"] {
        for size in [usize::MAX, 7, 1] {
            assert_eq!(answered_requests(&recordings()[name], size), expected, "{name}, {size}");
        }
    }
}

#[test]
fn database_traffic_is_not_taken_for_http() {
    for (name, segments) in recordings() {
        let has_head = segments.iter().any(|(_, data)| Head::of(data).is_some());
        assert_eq!(has_head, name.starts_with("http"), "{name}");
    }
}

#[test]
fn ordinary_errors_do_not_mean_that_a_server_is_unavailable() {
    let segments = recordings().into_values().flatten();
    let found = Vec::from_iter(segments.filter_map(|(_, data)| payload::unavailability(&data)));
    assert_eq!(found, ["`HTTP/1.1 503 Service Unavailable`"; 2]);
}

#[test]
fn only_tls_and_http_2_are_unreadable() {
    let starts: [&[u8]; 3] = [b"\x16\x03\x01\x02\0", b"PRI * HTTP/2.0\r\n\r\n", b"*1\r\n"];
    let is_unreadable = starts.map(|data| {
        let mut conversation = Conversation::default();
        conversation.read_requests(&segment(Side::Client, Control::Ack, data.len() as u64, data));
        conversation.is_unreadable()
    });
    assert_eq!(is_unreadable, [true, true, false]);
}
