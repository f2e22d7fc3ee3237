//! A recorded request as a `curl` command.

use std::net::SocketAddrV4;

use protosim_engine::run::Description;
use protosim_traffic::http::Request;

/// `curl` sets these headers itself.
const IMPLIED_HEADERS: [&str; 6] =
    ["host", "content-length", "transfer-encoding", "connection", "user-agent", "accept-encoding"];

const BODY_MAX: usize = 2_000;

pub(super) fn command(request: &Request, server: SocketAddrV4) -> String {
    let host = request.header("Host").map_or_else(|| server.to_string(), str::to_owned);
    let mut options = Vec::new();
    for (name, value) in &request.headers {
        if !IMPLIED_HEADERS.contains(&&*name.to_lowercase()) && value != "*/*" {
            options.push(format!("-H {}", quote(&format!("{name}: {value}"))));
        }
    }
    match str::from_utf8(&request.body) {
        Ok("") => {}
        Ok(body) if body.len() <= BODY_MAX => options.push(format!("--data-raw {}", quote(body))),
        Ok(_) | Err(_) => {
            options.push(format!("--data-binary @body  # {} bytes", request.body.len()));
        }
    }

    let url = quote(&format!("http://{host}{}", request.target));
    let mut text = format!("curl -X {} {url}", request.method);
    for option in options {
        let used = text.lines().last().map_or(0, str::len);
        let fits = used + option.len() + "A:  \\".len() < Description::COLUMNS;
        text += if fits { " " } else { " \\\n     " };
        text += &option;
    }
    text
}

/// The body in one line. The fields of a multipart form look like those of a query.
pub(super) fn readable_body(request: &Request) -> String {
    let body = String::from_utf8_lossy(&request.body);
    let is_form = request.header("Content-Type").is_some_and(|kind| kind.starts_with("multipart/"));
    if !is_form {
        return Vec::from_iter(body.split_whitespace()).join(" ").replace(char::is_control, "?");
    }
    let field = |part: &str| {
        let (name, rest) = part.split_once('"')?;
        let (_, value) = rest.split_once("\r\n\r\n")?;
        Some(format!("{name}={}", value.lines().next()?.replace(char::is_control, "?")))
    };
    Vec::from_iter(body.split("form-data; name=\"").skip(1).filter_map(field)).join("&")
}

/// One word for Bash, in one line, so that the indentation of a report cannot change it.
fn quote(text: &str) -> String {
    if text.contains(char::is_control) {
        return format!("$'{}'", text.as_bytes().escape_ascii());
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
