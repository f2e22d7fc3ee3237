//! Recorded requests for unit tests.

use std::rc::Rc;

use protosim_engine::engine::Time;
use protosim_traffic::http::Request;
use protosim_traffic::wire::SqliteSessions;

use super::lookups::Lookups;
use super::recording::{Exchange, Server};

/// Takes a method, a target, and perhaps a body.
pub(super) fn request(line: &str, header: &str) -> Request {
    let mut parts = line.splitn(3, ' ');
    let [method, target, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let length = body.len();
    let text =
        format!("{method} {target} HTTP/1.1\r\n{header}\r\nContent-Length: {length}\r\n\r\n{body}");
    Request::parse(text.as_bytes()).unwrap().unwrap()
}

/// A successful in-process request. Semicolons separate its statements.
pub(super) fn exchange(line: &str, statements: &str) -> Exchange {
    let mut exchange = Exchange::new(Rc::new(request(line, "A: b")), Server::InProcess, Time::ZERO);
    let mut sqlite = SqliteSessions::default();
    exchange.statements = statements.split(';').map(|sql| sqlite.execute(1, sql)).collect();
    exchange.status = Some(200);
    exchange
}

/// For an application with the tables `users`, `posts`, `likes` and `blog_tag`.
pub(super) fn lookups(exchange: &Exchange) -> Lookups {
    let tables = ["users", "posts", "likes", "blog_tag"].map(str::to_owned).into();
    Lookups::of(&exchange.request, &exchange.statements, &tables)
}
