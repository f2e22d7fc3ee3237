//! Describes packets in a few words, for traces and reports.
//!
//! A packet of a database connection comes with its `decoded` statements or replies. Any other
//! payload is shown as text if it is text, and otherwise by its readable words.

use protosim_engine::format::abridged;
use protosim_kernel::{Control, Packet, Transport};
use protosim_traffic::payload::{MAX_SEARCHED, text, words};

/// How many bytes of a payload a trace shows.
const MAX_SHOWN: usize = 72;

/// How many characters of decoded statements a trace shows. Those of an ORM are long.
const MAX_DECODED: usize = 400;

/// The maximum length of a [`statement`], in bytes.
const MAX_STATEMENT: usize = 96;

/// One line for a trace: the kind, the ports, and the start of the payload.
pub(crate) fn summary(packet: &Packet, decoded: Option<String>) -> String {
    let (from, to) = packet.ports();
    let has_data = !packet.data().is_empty();
    let mut line = format!("{} {from} > {to}", Packet::KINDS[usize::from(packet.kind())]);
    if let Some(text) = decoded {
        line += &format!(" \"{}\"", abridged(&text.replace(char::is_control, " "), MAX_DECODED));
    } else if has_data {
        line += &format!(" {}", excerpt(packet.data()));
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
fn excerpt(data: &[u8]) -> String {
    let size = size(data);
    if let Some(text) = text(data) {
        let start = &text[..text.floor_char_boundary(MAX_SHOWN)];
        let is_cut = text.len() > MAX_SHOWN || data.len() > MAX_SEARCHED;
        return if is_cut { format!("{start:?}... ({size})") } else { format!("{start:?}") };
    }

    let words = words(data);
    if words.is_empty() {
        return format!("({size})");
    }
    let ellipsis = if words.len() > MAX_SHOWN { "..." } else { "" };
    format!("{size} with {:?}{ellipsis}", &words[..words.len().min(MAX_SHOWN)])
}

/// Describes a packet in the explanation of a failure: by its payload alone, if it has one.
pub(crate) fn evidence(packet: &Packet, decoded: Option<String>) -> String {
    let data = packet.data();
    if data.is_empty() {
        return summary(packet, None);
    }
    if let Some(text) = decoded.or_else(|| text(data)).as_deref().and_then(single_line) {
        return format!("`{text}`");
    }
    match single_line(&words(data)) {
        Some(words) => format!("{} with `{words}`", size(data)),
        None => size(data),
    }
}

/// The query, command or reply that [`evidence`] quotes.
pub(crate) fn statement(data: &[u8], decoded: Option<String>) -> Option<String> {
    single_line(&decoded.or_else(|| text(data)).unwrap_or_else(|| words(data)))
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

fn size(data: &[u8]) -> String {
    if data.len() == 1 { "1 byte".to_owned() } else { format!("{} bytes", data.len()) }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn datagram(bytes: &[u8]) -> Packet {
        Packet::datagram(Ipv4Addr::LOCALHOST, Ipv4Addr::LOCALHOST, bytes.to_vec())
    }

    #[test]
    fn packets_quote_text_and_summarize_other_data() {
        let shown = |bytes: &[u8]| summary(&datagram(bytes), None).replace("Datagram 0 > 0 ", "");
        assert_eq!(shown(b"PING\r\n"), r#""PING\r\n""#);
        assert_eq!(shown(&[b'a'; 200]), format!("\"{}\"... (200 bytes)", "a".repeat(72)));
        assert_eq!(shown(b"*2\r\n$3\r\nGET\r\n$2\r\nk0\r\n"), r#""GET k0""#);
        assert_eq!(shown(b"PUT /k0 HTTP/1.1\r\nHost: db\r\n\r\n7"), r#""PUT /k0 7""#);
        assert_eq!(shown(b"Q\0\0\0\x0dSELECT 1\0"), r#"14 bytes with "SELECT 1""#);
        assert_eq!(shown(b"\x01\xff$%&("), "(6 bytes)");
    }

    #[test]
    fn statements_have_no_framing() {
        let shown = |bytes: &[u8]| evidence(&datagram(bytes), None);
        assert_eq!(
            shown(b"HTTP/1.0 200 OK\r\nServer: x\r\n\r\n{\"a\": 1}\n"),
            r#"`200 OK {"a": 1}`"#
        );
        assert_eq!(shown(b"Q\0\0\0\x01"), "5 bytes");
    }
}
