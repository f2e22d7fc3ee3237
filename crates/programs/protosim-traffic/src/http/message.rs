//! Parses whole requests and responses.

use httparse::{EMPTY_HEADER, Header, Status};
use serde_json::Value;

const HEADERS_MAX: usize = 128;

/// The one status below 200 that no other response follows.
pub(super) const SWITCHING_PROTOCOLS: u16 = 101;

/// A complete request.
#[derive(Clone, Debug)]
pub struct Request {
    /// Such as `POST`.
    pub method: String,
    /// The path with its query.
    pub target: String,
    /// Names and values, in their order.
    pub headers: Vec<(String, String)>,
    /// The body, without the framing of chunks.
    pub body: Vec<u8>,
    /// The whole request as it was sent. A replay keeps cookies, tokens and signatures valid.
    pub bytes: Vec<u8>,
    /// The segments of the request's path that the application's router has taken as parameters, if
    /// known.
    pub parameters: Vec<String>,
}

/// A complete response.
#[derive(Clone, Debug)]
pub struct Response {
    /// The final status, after any `100 Continue`.
    pub status: u16,
    /// The body, without the framing of chunks.
    pub body: Vec<u8>,
    /// The bytes that the response takes on the connection.
    pub length: usize,
}

/// The bytes belong to another protocol.
#[derive(Debug)]
pub struct NotHttp;

impl Request {
    /// The request at the start of `bytes`, once it is complete.
    pub fn parse(bytes: &[u8]) -> Result<Option<Self>, NotHttp> {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Request::new(&mut headers);
        let Status::Complete(start) = head.parse(bytes).map_err(|_| NotHttp)? else {
            return Ok(None);
        };
        let framing = Framing::of(head.headers).unwrap_or(Framing::Length(0));
        let Some((body, length)) = framing.body(&bytes[start..]) else { return Ok(None) };
        let owned = |header: &Header<'_>| {
            (header.name.to_owned(), String::from_utf8_lossy(header.value).into_owned())
        };
        Ok(Some(Self {
            method: head.method.ok_or(NotHttp)?.to_owned(),
            target: head.path.ok_or(NotHttp)?.to_owned(),
            headers: head.headers.iter().map(owned).collect(),
            body,
            bytes: bytes[..start + length].to_vec(),
            parameters: Vec::new(),
        }))
    }

    /// Returns a request with this request's method and the given target, headers and body. The
    /// content length is set to match the body.
    #[must_use]
    pub fn rewritten(
        &self,
        target: String,
        mut headers: Vec<(String, String)>,
        body: Vec<u8>,
    ) -> Self {
        let framing = ["Content-Length", "Transfer-Encoding"];
        headers.retain(|(name, _)| !framing.iter().any(|other| name.eq_ignore_ascii_case(other)));
        headers.push(("Content-Length".to_owned(), body.len().to_string()));
        let mut head = format!("{} {target} HTTP/1.1\r\n", self.method);
        for (name, value) in &headers {
            head += &format!("{name}: {value}\r\n");
        }
        let bytes = [head.as_bytes(), b"\r\n", &body].concat();
        Self { target, headers, body, bytes, ..self.clone() }
    }

    /// The first value of a header, whose name may have any case.
    pub fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name))?;
        Some(value)
    }

    /// The target without its query.
    pub fn path(&self) -> &str {
        self.target.split_once('?').map_or(&self.target, |(path, _)| path)
    }

    /// The method and the path, with `*` for each parameter, and each segment that looks like an ID.
    pub fn route(&self) -> String {
        let is_id = |segment: &str| {
            let digits = segment.bytes().filter(u8::is_ascii_digit).count();
            let is_parameter =
                !segment.is_empty() && self.parameters.iter().any(|own| own == segment);
            is_parameter || digits > 0 && (digits == segment.len() || segment.len() >= 8)
        };
        // The last parameter may take all remaining segments.
        let long = self.parameters.iter().filter(|parameter| parameter.contains('/'));
        let start = long.filter_map(|parameter| self.path().strip_suffix(parameter)).next();
        let path = start.map_or_else(|| self.path().to_owned(), |start| format!("{start}*"));
        let segments = path.split('/').map(|part| if is_id(part) { "*" } else { part });
        format!("{} {}", self.method, segments.collect::<Vec<_>>().join("/"))
    }

    /// Whether the request's method promises to change nothing.
    pub fn is_safe(&self) -> bool {
        super::is_safe(&self.method)
    }

    /// Whether the request has a precondition, such as `If-Match`.
    pub fn is_conditional(&self) -> bool {
        let names = ["If-Match", "If-None-Match", "If-Unmodified-Since"];
        names.iter().any(|name| self.header(name).is_some())
    }
}

impl Response {
    /// Whether the response reports a failure in its body, as GraphQL and JSON-RPC do with the
    /// status 200.
    pub fn has_errors(&self) -> bool {
        let body: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let is_set = |value: &Value| match value {
            Value::Null | Value::Number(_) => false,
            Value::Bool(flag) => *flag,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(fields) => !fields.is_empty(),
        };
        is_set(&body["errors"]) || is_set(&body["error"]) || body["success"] == false
    }

    /// The final response at the start of `bytes`, once it is complete. Without a length, it lasts
    /// until the connection `has_ended`.
    pub fn parse(bytes: &[u8], request: &Request, has_ended: bool) -> Option<Self> {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let Status::Complete(start) = head.parse(bytes).ok()? else { return None };
        let status = head.code?;
        let rest = &bytes[start..];
        if status < 200 && status != SWITCHING_PROTOCOLS {
            let last = Self::parse(rest, request, has_ended)?;
            return Some(Self { length: start + last.length, ..last });
        }
        let framing = match Framing::of(head.headers) {
            _ if matches!(status, SWITCHING_PROTOCOLS | 204 | 304) || request.method == "HEAD" => {
                Framing::Length(0)
            }
            Some(framing) => framing,
            None if has_ended => Framing::Length(rest.len()),
            None => return None,
        };
        let (body, length) = framing.body(rest)?;
        Some(Self { status, body, length: start + length })
    }
}

#[derive(Clone, Copy)]
enum Framing {
    Length(usize),
    Chunked,
}

impl Framing {
    fn of(headers: &[Header<'_>]) -> Option<Self> {
        let find = |name| headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        if find("Transfer-Encoding").is_some() {
            return Some(Self::Chunked);
        }
        str::from_utf8(find("Content-Length")?.value).ok()?.trim().parse().ok().map(Self::Length)
    }

    /// A complete body, and its length on the connection.
    fn body(self, bytes: &[u8]) -> Option<(Vec<u8>, usize)> {
        if let Self::Length(length) = self {
            return Some((bytes.get(..length)?.to_vec(), length));
        }
        let mut body = Vec::new();
        let mut rest = bytes;
        loop {
            let Status::Complete((start, size)) = httparse::parse_chunk_size(rest).ok()? else {
                return None;
            };
            let (chunk, after) = rest[start..].split_at_checked(usize::try_from(size).ok()?)?;
            if chunk.is_empty() {
                let mut trailers = [EMPTY_HEADER; HEADERS_MAX];
                let parsed = httparse::parse_headers(after, &mut trailers).ok()?;
                let Status::Complete((end, _)) = parsed else { return None };
                return Some((body, bytes.len() - after.len() + end));
            }
            body.extend(chunk);
            rest = after.strip_prefix(b"\r\n")?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNKED: &[u8] =
        b"PUT /v1/a/17?x HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n";

    #[test]
    fn request_ends_with_its_last_chunk() {
        for end in 0..CHUNKED.len() {
            assert!(Request::parse(&CHUNKED[..end]).unwrap().is_none());
        }
        let request = Request::parse(&[CHUNKED, b"GET"].concat()).unwrap().unwrap();
        assert_eq!(request.body, b"abc");
        assert_eq!(request.bytes, CHUNKED);
        assert_eq!(request.route(), "PUT /v1/a/*");
    }

    #[test]
    fn parameters_of_the_router_are_no_part_of_a_route() {
        let mut request = Request::parse(b"GET /u/ann/f/a/b HTTP/1.1\r\n\r\n").unwrap().unwrap();
        request.parameters = vec!["ann".to_owned(), "a/b".to_owned()];
        assert_eq!(request.route(), "GET /u/*/f/*");
    }

    #[test]
    fn response_that_switches_protocols_ends_with_its_head() {
        let request = Request::parse(CHUNKED).unwrap().unwrap();
        let head = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 101 OK\r\nUpgrade: websocket\r\n\r\n";
        for frames in [&b""[..], b"\x81\x02hi"] {
            let response = Response::parse(&[head, frames].concat(), &request, false).unwrap();
            assert_eq!((response.status, response.length), (101, head.len()));
        }
    }

    #[test]
    fn response_without_a_length_ends_with_its_connection() {
        let request = Request::parse(CHUNKED).unwrap().unwrap();
        let bytes = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 Created\r\n\r\nok";
        assert!(Response::parse(bytes, &request, false).is_none());
        let response = Response::parse(bytes, &request, true).unwrap();
        assert_eq!((response.status, response.length), (201, bytes.len()));
    }
}
