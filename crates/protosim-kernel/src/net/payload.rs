//! The data of a packet in a few words, for traces and reports.

use std::fmt::{self, Formatter};

/// The most bytes that are shown, and the most that are searched for words.
const SHOWN: usize = 72;
const SEARCHED: usize = 1024;

/// The most bytes of a [`statement`].
const STATEMENT: usize = 96;

/// Quotes the start of a text. Of other data it gives the size and the words.
pub(super) fn write(f: &mut Formatter<'_>, data: &[u8]) -> fmt::Result {
    if data.is_empty() {
        return Ok(());
    }
    let size = size(data);
    if let Some(text) = text(data) {
        write!(f, " {:?}", &text[..text.floor_char_boundary(SHOWN)])?;
        let is_cut = text.len() > SHOWN || data.len() > SEARCHED;
        return if is_cut { write!(f, "... ({size})") } else { Ok(()) };
    }
    let words = words(data);
    if words.is_empty() {
        return write!(f, " ({size})");
    }
    write!(f, " {size} with {:?}", &words[..words.len().min(SHOWN)])?;
    f.write_str(if words.len() > SHOWN { "..." } else { "" })
}

/// The statement, command or reply in `data`, on one line and between backticks.
pub(super) fn statement(data: &[u8]) -> String {
    let quoted = |text: String| {
        let words = text.split(|it: char| it.is_whitespace() || it.is_control());
        let text = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
        let (start, rest) = text.split_at(text.floor_char_boundary(STATEMENT));
        (!text.is_empty()).then(|| format!("`{start}{}`", if rest.is_empty() { "" } else { "…" }))
    };
    text(data).or_else(|| postgres(data)).and_then(quoted).unwrap_or_else(|| {
        size(data) + &quoted(words(data)).map(|words| format!(" with {words}")).unwrap_or_default()
    })
}

fn size(data: &[u8]) -> String {
    if data.len() == 1 { "1 byte".to_owned() } else { format!("{} bytes", data.len()) }
}

/// The start of data that is text, without the framing of RESP and the headers of HTTP.
fn text(data: &[u8]) -> Option<String> {
    let is_text = data.iter().take(SHOWN).all(|it| is_printable(*it) || it.is_ascii_whitespace());
    let text = is_text.then(|| String::from_utf8_lossy(&data[..data.len().min(SEARCHED)]))?;
    Some(resp(&text).or_else(|| http(&text)).unwrap_or_else(|| text.into_owned()))
}

/// The words in binary data, as `strings` would find them.
fn words(data: &[u8]) -> String {
    let is_word = |run: &&[u8]| {
        let letters = run.iter().filter(|byte| byte.is_ascii_alphanumeric()).count();
        run.len() >= 6 && 3 * letters > 2 * run.len()
    };
    let runs = data[..data.len().min(SEARCHED)].split(|byte| !is_printable(*byte));
    String::from_utf8_lossy(&runs.filter(is_word).collect::<Vec<_>>().join(&b' ')).into_owned()
}

/// The queries, command tags and errors in whole messages of PostgreSQL's protocol.
fn postgres(mut data: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    while let Some((kind, rest)) = data.split_first() {
        let (length, rest) = rest.split_first_chunk()?;
        let length = (u32::from_be_bytes(*length) as usize).checked_sub(size_of::<u32>())?;
        let body;
        (body, data) = rest.split_at_checked(length)?;
        let mut strings = body.split(|byte| *byte == 0);
        parts.extend(match kind {
            b'Q' | b'C' => strings.next(),
            b'P' => strings.nth(1),
            b'E' => strings.find_map(|field| field.strip_prefix(b"M")),
            _ => None,
        });
    }
    String::from_utf8(parts.join(&b"; "[..])).ok()
}

const fn is_printable(byte: u8) -> bool {
    matches!(byte, b' '..=b'~')
}

/// The words of commands or replies in the protocol of Redis.
fn resp(text: &str) -> Option<String> {
    let is_length = |line: &str| {
        line.strip_prefix(['*', '$']).is_some_and(|number| number.parse::<u32>().is_ok())
    };
    let (first, _) = text.split_once("\r\n")?;
    let words = || text.lines().filter(|line| !is_length(line)).collect::<Vec<_>>().join(" ");
    let words = (is_length(first) || first.starts_with(['+', '-', ':', '$'])).then(words)?;
    (!words.is_empty()).then_some(words)
}

/// The first line of a request or a response, and its body.
fn http(text: &str) -> Option<String> {
    let (first, _) = text.split_once("\r\n")?;
    let without = |version| first.strip_prefix(version).or_else(|| first.strip_suffix(version));
    let first = ["HTTP/1.1", "HTTP/1.0"].into_iter().find_map(without)?.trim();
    let body = text.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    Some(format!("{first} {body}").trim_end().to_owned())
}
