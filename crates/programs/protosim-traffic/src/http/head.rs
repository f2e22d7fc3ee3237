//! Recognizes a message by its start line. The rest may be cut off, or follow in other segments.

const VERSIONS: [&str; 2] = ["HTTP/1.1", "HTTP/1.0"];

/// Common servers refuse a longer start line.
const LINE_MAX: usize = 8192;

/// The beginning of a request or a response.
#[derive(Clone, Copy, Debug)]
pub struct Head<'a> {
    /// The start line.
    pub line: &'a str,
    /// The start line without the HTTP version, such as `GET /orders?page=2` or `404 Not Found`.
    pub title: &'a str,
    /// Whether the message is a request.
    pub is_request: bool,
    /// All that follows the start line.
    rest: &'a [u8],
}

impl<'a> Head<'a> {
    /// `None` unless `data` begins with a start line.
    #[must_use]
    pub fn of(data: &'a [u8]) -> Option<Self> {
        if !data.first()?.is_ascii_alphabetic() {
            return None;
        }
        let length = data.iter().take(LINE_MAX).take_while(|byte| !byte.is_ascii_control()).count();
        let (line, rest) = data.split_at(length);
        let line = str::from_utf8(line).ok()?;
        let (first, after_first) = line.split_once(' ')?;
        if VERSIONS.contains(&first) {
            return Some(Self { line, title: after_first.trim(), is_request: false, rest });
        }
        let (title, last) = line.rsplit_once(' ')?;
        VERSIONS.contains(&last).then_some(Self { line, title, is_request: true, rest })
    }

    /// The status of a response.
    #[must_use]
    pub fn status(self) -> Option<u16> {
        self.first_word().parse().ok()
    }

    /// Whether the message is a request whose method may change data.
    #[must_use]
    pub fn is_write(self) -> bool {
        self.is_request && !super::is_safe(self.first_word())
    }

    /// The start of the body, if the headers are complete and all is text.
    pub(crate) fn body(self) -> Option<&'a str> {
        let (_, body) = str::from_utf8(self.rest).ok()?.split_once("\r\n\r\n")?;
        Some(body)
    }

    /// Whether a response says that no body follows.
    pub(crate) fn announces_no_body(self) -> bool {
        let headers = String::from_utf8_lossy(self.rest).to_ascii_lowercase();
        self.status() == Some(204) || headers.contains("content-length: 0")
    }

    fn first_word(self) -> &'a str {
        self.title.split(' ').next().unwrap_or_default()
    }
}
