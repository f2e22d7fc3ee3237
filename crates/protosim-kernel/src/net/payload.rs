//! The data of a packet in a few words, for traces and reports.

use std::fmt::{self, Formatter};

/// The most bytes that are shown, and the most that are searched for words.
const SHOWN: usize = 72;
const SEARCHED: usize = 1024;

/// Quotes the start of a text, without the framing of RESP and the headers of HTTP. Of other data
/// it gives the size and the words, as `strings` would.
pub(super) fn write(f: &mut Formatter<'_>, data: &[u8]) -> fmt::Result {
    if data.is_empty() {
        return Ok(());
    }
    let size = if data.len() == 1 { "1 byte".to_owned() } else { format!("{} bytes", data.len()) };
    let start = &data[..data.len().min(SEARCHED)];
    if start.iter().take(SHOWN).all(|byte| is_printable(*byte) || byte.is_ascii_whitespace()) {
        let text = String::from_utf8_lossy(start);
        let text = resp(&text).or_else(|| http(&text)).unwrap_or_else(|| text.into_owned());
        write!(f, " {:?}", &text[..text.floor_char_boundary(SHOWN)])?;
        let is_cut = text.len() > SHOWN || data.len() > SEARCHED;
        return if is_cut { write!(f, "... ({size})") } else { Ok(()) };
    }
    let is_word = |run: &&[u8]| {
        let letters = run.iter().filter(|byte| byte.is_ascii_alphanumeric()).count();
        run.len() >= 6 && 3 * letters > 2 * run.len()
    };
    let runs = start.split(|byte| !is_printable(*byte));
    let words = runs.filter(is_word).collect::<Vec<_>>().join(&b' ');
    if words.is_empty() {
        return write!(f, " ({size})");
    }
    write!(f, " {size} with {:?}", String::from_utf8_lossy(&words[..words.len().min(SHOWN)]))?;
    f.write_str(if words.len() > SHOWN { "..." } else { "" })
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
    let first = first.strip_prefix("HTTP/1.1 ").or_else(|| first.strip_suffix(" HTTP/1.1"))?;
    let body = text.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    Some(format!("{first} {body}").trim_end().to_owned())
}
