//! HTTP downloads for the registry client.
//!
//! `curl` makes each request, so the host's certificates and proxies apply. Redirects are followed
//! here and not by `curl`, because credentials must stay with the *origin* (scheme, host and port)
//! that they are meant for, and the caller must know whether that origin sent the response.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::{Diagnostic, Result};

/// A request fails after this many seconds without progress.
const TIMEOUT_SECONDS: &str = "30";
const MAX_REDIRECTS: usize = 10;
const MAX_HEADERS: usize = 256;

/// The settings that all requests of a pull share.
pub(super) struct Client {
    /// The file that receives the body of the latest response.
    pub(super) body_file: PathBuf,
    /// The value of the `Accept` header.
    pub(super) accept: &'static str,
    pub(super) allows_plain_http: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) status: u16,
    /// The text after the status code, such as "Not Found".
    pub(super) reason: String,
    /// The `WWW-Authenticate` header, or an empty string.
    pub(super) challenge: String,
    /// Whether any redirect on the way to this response left the requested origin.
    pub(super) is_cross_origin: bool,
    /// The absolute URL that this response redirects to.
    redirect: Option<String>,
}

impl Client {
    /// Downloads `url`, with `NAME=VALUE` pairs added to its query. Only the origin of `url`
    /// receives the `Authorization` header.
    pub(super) fn get(
        &self,
        url: &str,
        query: &[String],
        mut authorization: Option<&str>,
    ) -> Result<Response> {
        let mut response = self.request(url, query, authorization)?;
        let mut is_cross_origin = false;
        let mut redirects = 0;
        while let Some(target) = &response.redirect {
            redirects += 1;
            if redirects > MAX_REDIRECTS {
                return Err(Diagnostic::new(format!("more than {MAX_REDIRECTS} redirects")));
            }
            // This also holds if a later redirect leads back: another server has chosen that URL.
            if !is_same_origin(url, target) {
                is_cross_origin = true;
                authorization = None;
            }
            response = self.request(target, &[], authorization)?;
        }
        Ok(Response { is_cross_origin, ..response })
    }

    /// Makes a single request.
    fn request(
        &self,
        url: &str,
        query: &[String],
        authorization: Option<&str>,
    ) -> Result<Response> {
        let mut curl = Command::new("curl");
        // `--disable` ignores `.curlrc`, which could turn on redirects. It must come first.
        curl.args(["--disable", "--silent", "--show-error", "--globoff", "--get"]);
        curl.args(["--proto", if self.allows_plain_http { "=https,http" } else { "=https" }]);
        curl.args(["--connect-timeout", TIMEOUT_SECONDS, "--speed-time", TIMEOUT_SECONDS]);
        if Origin::of(url).is_some_and(|origin| is_loopback(&origin.authority)) {
            // These requests are not encrypted, so a proxy would see the credentials.
            curl.args(["--noproxy", "*"]);
        }

        // This is the output that `parse_output` expects. `httparse` only knows HTTP/1.
        curl.args(["--http1.1", "--suppress-connect-headers", "--dump-header", "-"]);
        curl.args(["--write-out", "%{redirect_url}"]);
        curl.arg("--output").arg(&self.body_file);

        curl.args(["--url", url, "--header", &format!("Accept: {}", self.accept)]);
        for pair in query {
            curl.args(["--data-urlencode", pair]);
        }
        // Credentials go through standard input, because other users can read the arguments.
        curl.args(["--header", "@-"]);
        curl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = curl
            .spawn()
            .map_err(|error| Diagnostic::new(error).within("curl").hint("install curl"))?;
        if let Some(authorization) = authorization {
            let input = child.stdin.as_mut().expect("standard input is piped");
            writeln!(input, "Authorization: {authorization}")?;
        }

        let output = child.wait_with_output()?;
        if !output.status.success() {
            return Err(Diagnostic::new(String::from_utf8_lossy(&output.stderr).trim()));
        }
        parse_output(&output.stdout)
    }
}

/// Parses what `curl` prints: the response headers, any trailers, and the URL of a redirect.
fn parse_output(mut output: &[u8]) -> Result<Response> {
    loop {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut head = httparse::Response::new(&mut headers);
        let Ok(httparse::Status::Complete(length)) = head.parse(output) else {
            return Err(Diagnostic::new("the response has invalid HTTP headers"));
        };
        output = &output[length..];
        let status = head.code.expect("a complete response has a status");
        if status < 200 {
            // An informational response precedes the real one.
            continue;
        }

        let reason = head.reason.unwrap_or_default().to_owned();
        let mut response = Response { status, reason, ..Response::default() };
        for header in head.headers {
            if header.name.eq_ignore_ascii_case("www-authenticate") {
                response.challenge = String::from_utf8_lossy(header.value).into_owned();
            }
        }
        let last_line = output.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        if !last_line.is_empty() {
            response.redirect = Some(String::from_utf8_lossy(last_line).into_owned());
        }
        return Ok(response);
    }
}

/// The start of a URL, in lower case. Origins are compared as strings, so an unusual spelling of
/// the same server counts as another server, which is the safe mistake.
#[derive(PartialEq, Eq)]
struct Origin {
    scheme: String,
    /// `HOST[:PORT]`, without the scheme's default port.
    authority: String,
}

impl Origin {
    fn of(url: &str) -> Option<Self> {
        let url = url.to_ascii_lowercase();
        let (scheme, rest) = url.split_once("://")?;
        let default_port = match scheme {
            "http" => ":80",
            "https" => ":443",
            _ => return None,
        };
        let authority = rest.split(['/', '?']).next()?;
        let authority = authority.strip_suffix(default_port).unwrap_or(authority);
        Some(Self { scheme: scheme.to_owned(), authority: authority.to_owned() })
    }
}

fn is_same_origin(first: &str, second: &str) -> bool {
    Origin::of(first).is_some_and(|origin| Origin::of(second) == Some(origin))
}

/// Whether `HOST[:PORT]` is this computer.
pub(super) fn is_loopback(authority: &str) -> bool {
    let host = authority.split(':').next().unwrap_or_default();
    host == "localhost" || host.parse().is_ok_and(|address: Ipv4Addr| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_consists_of_scheme_host_and_port() {
        let url = "https://registry.test/v2/";
        assert!(is_same_origin(url, "https://Registry.test:443/blob"));
        for other in [
            "http://registry.test/v2/",
            "http://registry.test:443/v2/",
            "https://registry.test:5000/v2/",
            "https://cdn.registry.test/v2/",
            "https://registry.test.example/v2/",
            "registry.test/v2/",
        ] {
            assert!(!is_same_origin(url, other), "{other}");
        }
    }

    #[test]
    fn informational_responses_and_trailers_are_skipped() {
        let output = b"HTTP/1.1 103 Early Hints\r\nWWW-Authenticate: Basic\r\n\r\n\
            HTTP/1.1 200 OK\r\n\r\nChecksum: 1\r\n";
        let expected = Response { status: 200, reason: "OK".to_owned(), ..Response::default() };
        assert_eq!(parse_output(output).unwrap(), expected);
    }
}
