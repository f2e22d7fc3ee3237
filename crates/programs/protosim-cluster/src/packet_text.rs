//! Describes packets in a few words, for traces and reports.
//!
//! A packet of a database connection comes with its `decoded` statements or replies. Any other
//! payload is shown as text if it is text, and otherwise by its readable words.

use protosim_engine::format::abridged;
use protosim_kernel::{Control, Packet, Transport};
use protosim_traffic::payload::{MAX_SEARCHED, text, words};

use crate::config::Secrets;

/// How many bytes of a payload a trace shows.
const MAX_SHOWN: usize = 72;

/// How many characters of decoded statements a trace shows. Those of an ORM are long.
const MAX_DECODED: usize = 400;

/// The maximum length of a [`statement`], in bytes.
const MAX_STATEMENT: usize = 96;

/// What a report may show of the data of a packet. Its secrets are hidden before anything is cut.
pub(crate) struct Payload {
    /// The part of the data that is searched for text.
    start: Vec<u8>,
    /// The length of all data.
    length: usize,
    /// The statements or replies, in a packet of a database connection.
    decoded: Option<String>,
}

impl Payload {
    pub(crate) fn new(data: &[u8], mut decoded: Option<String>, secrets: &Secrets) -> Self {
        decoded.iter_mut().for_each(|text| secrets.redact(text));
        let start = secrets.redacted_payload(&data[..data.len().min(MAX_SEARCHED)]);
        Self { start, length: data.len(), decoded }
    }

    fn text(&self) -> Option<String> {
        self.decoded.clone().or_else(|| text(&self.start))
    }

    fn size(&self) -> String {
        if self.length == 1 { "1 byte".to_owned() } else { format!("{} bytes", self.length) }
    }
}

/// One line for a trace: the kind, the ports, and the start of the payload.
pub(crate) fn summary(packet: &Packet, payload: &Payload) -> String {
    let (from, to) = packet.ports();
    let has_data = !packet.data().is_empty();
    let mut line = format!("{} {from} > {to}", Packet::KINDS[usize::from(packet.kind())]);
    if let Some(text) = &payload.decoded {
        line += &format!(" \"{}\"", abridged(&text.replace(char::is_control, " "), MAX_DECODED));
    } else if has_data {
        line += &format!(" {}", excerpt(payload));
    }
    let remark = match packet.header().transport {
        Transport::Tcp { control: Control::Fin, .. } if has_data => ", then the end",
        Transport::Tcp { control: Control::Probe, .. } => ", a probe",
        Transport::HostUnreachable { .. } => ", no such host",
        Transport::Tcp { .. } | Transport::Udp | Transport::PortUnreachable => "",
    };
    line + remark
}

/// Quotes the start of a text. For binary data, it gives the size and the readable words.
fn excerpt(payload: &Payload) -> String {
    let size = payload.size();
    if let Some(text) = text(&payload.start) {
        let start = &text[..text.floor_char_boundary(MAX_SHOWN)];
        let is_cut = text.len() > MAX_SHOWN || payload.length > MAX_SEARCHED;
        return if is_cut { format!("{start:?}... ({size})") } else { format!("{start:?}") };
    }

    let words = words(&payload.start);
    if words.is_empty() {
        return format!("({size})");
    }
    let ellipsis = if words.len() > MAX_SHOWN { "..." } else { "" };
    format!("{size} with {:?}{ellipsis}", &words[..words.len().min(MAX_SHOWN)])
}

/// Describes a packet in the explanation of a failure: by its payload alone, if it has one.
pub(crate) fn evidence(packet: &Packet, payload: &Payload) -> String {
    if payload.length == 0 {
        return summary(packet, &Payload { start: Vec::new(), length: 0, decoded: None });
    }
    if let Some(text) = payload.text().as_deref().and_then(single_line) {
        return format!("`{text}`");
    }
    match single_line(&words(&payload.start)) {
        Some(words) => format!("{} with `{words}`", payload.size()),
        None => payload.size(),
    }
}

/// The query, command or reply that [`evidence`] quotes.
pub(crate) fn statement(payload: &Payload) -> Option<String> {
    single_line(&payload.text().unwrap_or_else(|| words(&payload.start)))
}

/// Collapses whitespace, and shortens the result. `None` if nothing is left.
fn single_line(text: &str) -> Option<String> {
    let words = text.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let mut line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    if line.is_empty() {
        return None;
    }
    if line.len() > MAX_STATEMENT {
        line.truncate(line.floor_char_boundary(MAX_STATEMENT));
        line.push('…');
    }
    Some(line)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn datagram(bytes: &[u8]) -> Packet {
        Packet::datagram(Ipv4Addr::LOCALHOST, Ipv4Addr::LOCALHOST, bytes.to_vec())
    }

    fn plain(bytes: &[u8]) -> Payload {
        Payload::new(bytes, None, &Secrets::default())
    }

    #[test]
    fn secret_is_hidden_before_the_payload_is_cut() {
        let mut secrets = Secrets::default();
        secrets.add("TOKEN", "mark-er!");
        let bytes = format!("{}mark-er! and more", "a".repeat(MAX_SHOWN - 7)).into_bytes();
        let shown = summary(&datagram(&bytes), &Payload::new(&bytes, None, &secrets));
        assert!(shown.ends_with(r#"aaa${TOKEN"... (82 bytes)"#), "{shown}");
    }

    #[test]
    fn packets_quote_text_and_summarize_other_data() {
        let shown =
            |bytes: &[u8]| summary(&datagram(bytes), &plain(bytes)).replace("Datagram 0 > 0 ", "");
        assert_eq!(shown(b"PING\r\n"), r#""PING\r\n""#);
        assert_eq!(shown(&[b'a'; 200]), format!("\"{}\"... (200 bytes)", "a".repeat(72)));
        assert_eq!(shown(b"*2\r\n$3\r\nGET\r\n$2\r\nk0\r\n"), r#""GET k0""#);
        assert_eq!(shown(b"PUT /k0 HTTP/1.1\r\nHost: db\r\n\r\n7"), r#""PUT /k0 7""#);
        assert_eq!(shown(b"Q\0\0\0\x0dSELECT 1\0"), r#"14 bytes with "SELECT 1""#);
        assert_eq!(shown(b"\x01\xff$%&("), "(6 bytes)");
    }

    #[test]
    fn statements_have_no_framing() {
        let shown = |bytes: &[u8]| evidence(&datagram(bytes), &plain(bytes));
        assert_eq!(
            shown(b"HTTP/1.0 200 OK\r\nServer: x\r\n\r\n{\"a\": 1}\n"),
            r#"`200 OK {"a": 1}`"#
        );
        assert_eq!(shown(b"Q\0\0\0\x01"), "5 bytes");
    }
}
