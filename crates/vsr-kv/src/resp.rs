//! The Redis protocol. A request is an array of byte strings, or a line of words.
//!
//! Version 3 differs from version 2 only in its maps and its null, as far as this server needs it.

use std::io::Write as _;

/// The size of an argument besides its bytes, as in the log.
const ARGUMENT_SIZE: usize = 4;

/// The first byte that a client with TLS sends (RFC 8446, 5.1).
pub(crate) const TLS_HANDSHAKE: u8 = 22;

/// Both nulls of version 2, in version 3.
pub(crate) const NULL: &[u8] = b"_\r\n";

/// A reply, or the beginning of an array or a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply<'a> {
    Status(&'a str),
    Error(&'a str),
    Integer(i64),
    Bytes(&'a [u8]),
    Null,
    /// The replies follow.
    Array(usize),
    NullArray,
    /// A key and a value follow for each entry. Only version 3 has it.
    Map(usize),
    /// As an array, for a message that no request asked for. Only version 3 has it.
    Push(usize),
}

impl<'a> Reply<'a> {
    pub(crate) fn value(value: Option<&'a [u8]>) -> Self {
        value.map_or(Self::Null, Reply::Bytes)
    }

    pub(crate) const fn text(text: &'a str) -> Self {
        Self::Bytes(text.as_bytes())
    }

    pub(crate) fn count(count: usize) -> Self {
        Self::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        match self {
            Self::Status(text) => write!(to, "+{text}\r\n"),
            Self::Error(text) => write!(to, "-{}\r\n", text.replace(['\r', '\n'], " ")),
            Self::Integer(number) => write!(to, ":{number}\r\n"),
            Self::Null => write!(to, "$-1\r\n"),
            Self::Array(count) => write!(to, "*{count}\r\n"),
            Self::NullArray => write!(to, "*-1\r\n"),
            Self::Map(count) => write!(to, "%{count}\r\n"),
            Self::Push(count) => write!(to, ">{count}\r\n"),
            Self::Bytes(bytes) => write!(to, "${}\r\n", bytes.len()).map(|()| {
                to.extend_from_slice(bytes);
                to.extend_from_slice(b"\r\n");
            }),
        }
        .expect("memory accepts all bytes");
    }
}

/// Appends replies of version 2 to `to`, in version 3.
pub(crate) fn translate(mut replies: &[u8], to: &mut Vec<u8>) {
    while let Some(end) = replies.iter().position(|byte| *byte == b'\n') {
        let size = match &replies[..=end] {
            b"$-1\r\n" | b"*-1\r\n" => {
                to.extend_from_slice(NULL);
                replies = &replies[end + 1..];
                continue;
            }
            [b'$', digits @ .., b'\r', b'\n'] => size(digits).map_or(0, |size| size + 2),
            _ => 0,
        };
        let (reply, rest) = replies.split_at(end + 1 + size);
        to.extend_from_slice(reply);
        replies = rest;
    }
}

/// The elements of a reply of the store. `None` if it is not an array.
pub(crate) fn elements(reply: &[u8]) -> Option<Vec<&[u8]>> {
    let (line, mut rest) = split_line(reply.strip_prefix(b"*")?)?;
    let element = |_| rest.split_off(..reply_size(rest)?);
    (0..size(line)?).map(element).collect()
}

/// The size of the first reply in `bytes`.
fn reply_size(bytes: &[u8]) -> Option<usize> {
    let (line, rest) = split_line(bytes)?;
    let content = match line {
        [b'$', digits @ ..] => size(digits).map_or(0, |size| size + 2),
        [b'*', ..] => elements(bytes).into_iter().flatten().map(<[u8]>::len).sum(),
        _ => 0,
    };
    Some(bytes.len() - rest.len() + content)
}

/// The first line without its end, and the bytes after it.
fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some((bytes[..end].strip_suffix(b"\r")?, &bytes[end + 1..]))
}

/// A number as Redis writes it: without a plus sign or leading zeros.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == text).then_some(number)
}

fn size(digits: &[u8]) -> Option<usize> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// The reason why bytes are not a request. The connection ends then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Invalid {
    #[error("ERR Protocol error: unbalanced quotes in request")]
    Quotes,
    #[error("ERR Protocol error: an inline command has no escapes. Send an array")]
    Escape,
    #[error("ERR Protocol error: this port is for Redis clients, not for HTTP")]
    Http,
    #[error("ERR Protocol error: the client uses TLS, and this node runs without --tls-cert")]
    Tls,
    #[error("ERR Protocol error: an argument starts with '$'")]
    Argument,
    #[error("ERR Protocol error: invalid length")]
    Length,
    #[error("ERR Protocol error: the request is too large")]
    TooLarge,
}

/// Removes one request from the start of `bytes`. `None` if it is not complete yet.
pub(crate) fn request<'a>(
    bytes: &mut &'a [u8],
    size_max: usize,
) -> Result<Option<Vec<&'a [u8]>>, Invalid> {
    if bytes.first() == Some(&TLS_HANDSHAKE) {
        return Err(Invalid::Tls);
    }
    if bytes.first().is_some_and(|first| *first != b'*') {
        return inline(bytes, size_max);
    }
    let mut rest = *bytes;
    let Some(count) = length(&mut rest, b'*')? else { return Ok(None) };
    let left = size_max.checked_sub(count.saturating_mul(ARGUMENT_SIZE));
    let (mut arguments, mut left) = (Vec::with_capacity(8), left.ok_or(Invalid::TooLarge)?);
    for _ in 0..count {
        let Some(size) = length(&mut rest, b'$')? else { return Ok(None) };
        left = left.checked_sub(size).ok_or(Invalid::TooLarge)?;
        let Some((argument, after)) = rest.split_at_checked(size) else { return Ok(None) };
        let Some((end, after)) = after.split_first_chunk() else { return Ok(None) };
        if end != b"\r\n" {
            return Err(Invalid::Length);
        }
        arguments.push(argument);
        rest = after;
    }
    *bytes = rest;
    Ok(Some(arguments))
}

/// Removes a line of words. A word in quotes may contain spaces.
fn inline<'a>(bytes: &mut &'a [u8], size_max: usize) -> Result<Option<Vec<&'a [u8]>>, Invalid> {
    let Some(end) = bytes.iter().take(size_max).position(|byte| *byte == b'\n') else {
        return if bytes.len() < size_max { Ok(None) } else { Err(Invalid::TooLarge) };
    };
    let (mut line, mut words) = (bytes[..end].trim_ascii(), Vec::new());
    while !line.is_empty() {
        let (word, rest) = if let [quote @ (b'"' | b'\''), rest @ ..] = line {
            let end = rest.iter().position(|byte| byte == quote).ok_or(Invalid::Quotes)?;
            if rest[..end].contains(&b'\\') {
                return Err(Invalid::Escape);
            }
            (&rest[..end], &rest[end + 1..])
        } else {
            let is_end = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b'"' | b'\'');
            line.split_at(line.iter().position(is_end).unwrap_or(line.len()))
        };
        if rest.first().is_some_and(|next| !next.is_ascii_whitespace()) {
            return Err(Invalid::Quotes);
        }
        words.push(word);
        line = rest.trim_ascii_start();
    }
    // A web page can make a browser send a request with commands in its body.
    if matches!(*words, [_, [b'/', ..], version] if version.starts_with(b"HTTP/")) {
        return Err(Invalid::Http);
    }
    *bytes = &bytes[end + 1..];
    Ok(Some(words))
}

/// Removes a line with a sign and a number.
fn length(bytes: &mut &[u8], sign: u8) -> Result<Option<usize>, Invalid> {
    /// The digits of a number, the sign and the end of the line.
    const LINE_MAX: usize = 24;
    match bytes.first() {
        None => return Ok(None),
        Some(first) if *first != sign => return Err(Invalid::Argument),
        Some(_) => {}
    }
    let Some(end) = bytes.iter().take(LINE_MAX).position(|byte| *byte == b'\n') else {
        return if bytes.len() < LINE_MAX { Ok(None) } else { Err(Invalid::Length) };
    };
    let line = bytes[1..end].strip_suffix(b"\r").ok_or(Invalid::Length)?;
    *bytes = &bytes[end + 1..];
    size(line).map(Some).ok_or(Invalid::Length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_arrive_in_any_pieces() {
        let bytes = b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1\r\n$4\r\nPING\r\n";
        for end in 0..20 {
            assert_eq!(request(&mut &bytes[..end], 100), Ok(None), "{end} bytes");
        }
        let mut rest = &bytes[..];
        assert_eq!(request(&mut rest, 100), Ok(Some(vec![&b"GET"[..], b"a"])));
        assert_eq!(request(&mut rest, 100), Ok(Some(vec![&b"PING"[..]])));
        assert!(rest.is_empty());
    }

    #[test]
    fn inline_requests_are_lines_of_words() {
        let mut rest = &b"\r\n SET  'a b' \"\"\nPING"[..];
        assert_eq!(request(&mut rest, 100), Ok(Some(vec![])));
        assert_eq!(request(&mut rest, 100), Ok(Some(vec![&b"SET"[..], b"a b", b""])));
        assert_eq!(request(&mut rest, 100), Ok(None));
    }

    #[test]
    fn version_3_changes_nulls_and_no_value() {
        let mut replies = Vec::new();
        translate(b"*3\r\n$-1\r\n$6\r\n\n$-1\r\n\r\n:-1\r\n*-1\r\n", &mut replies);
        assert_eq!(replies, b"*3\r\n_\r\n$6\r\n\n$-1\r\n\r\n:-1\r\n_\r\n");
    }

    #[test]
    fn invalid_requests_are_rejected_at_once() {
        let invalid = |bytes: &[u8]| request(&mut &*bytes, 100).unwrap_err();
        assert_eq!(invalid(b"POST / HTTP/1.1\r\n"), Invalid::Http);
        assert_eq!(invalid(b"GET /a?b HTTP/1.0\r\n"), Invalid::Http);
        assert_eq!(invalid(&[TLS_HANDSHAKE, 3, 1]), Invalid::Tls);
        assert_eq!(invalid(b"SET a \"b\r\n"), Invalid::Quotes);
        assert_eq!(invalid(b"SET a \"b\"c\r\n"), Invalid::Quotes);
        assert_eq!(invalid(b"SET a \"b\\n\"\r\n"), Invalid::Escape);
        assert_eq!(invalid(&[b'x'; 100]), Invalid::TooLarge);
        assert_eq!(invalid(b"*1\r\n:1\r\n"), Invalid::Argument);
        assert_eq!(invalid(b"*1\r\n$1000000000\r\n"), Invalid::TooLarge);
        assert_eq!(invalid(b"*1000000000\r\n"), Invalid::TooLarge);
        assert_eq!(invalid(b"*-1\r\n"), Invalid::Length);
        assert_eq!(invalid(b"*11111111111111111111111111"), Invalid::Length);
        assert_eq!(invalid(b"*1\r\n$1\r\nabc"), Invalid::Length);
    }
}
