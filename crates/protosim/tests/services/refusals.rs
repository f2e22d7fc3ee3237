//! Requests whose connection is refused.
//!
//! The checker first assumes that they had no effect, since many unknown outcomes would exhaust its
//! search. But a client may still send one later. The server listens on port 80, so port 81
//! refuses.

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicU8, Ordering};

use protosim::Profile;
use protosim::service::{self, Server, Test};

use crate::assert_reports;

/// Replies to each connection with its number, up to `most`.
fn serve(most: u8) -> io::Result<()> {
    for (number, stream) in (1..).zip(TcpListener::bind("0.0.0.0:80")?.incoming()) {
        stream?.write_all(&[most.min(number)])?;
    }
    Ok(())
}

fn take(server: Server, port: u16) -> io::Result<usize> {
    let mut number = [0];
    TcpStream::connect(server.port(port))?.read_exact(&mut number)?;
    Ok(number[0].into())
}

/// The number of earlier requests of this client.
fn earlier() -> u8 {
    static REQUESTS: AtomicU8 = AtomicU8::new(0);
    REQUESTS.fetch_add(1, Ordering::Relaxed)
}

/// The state of the model differs for each order of the requests.
fn test(most: u8, call: fn(Server, u64) -> io::Result<usize>) -> Test {
    let apply = |taken: &mut Vec<u64>, token: &u64| {
        taken.push(*token);
        taken.len()
    };
    let test = service::test(move |_| serve(most), call).operations(|draw| draw.unique());
    test.model(|_| (), apply).profile(Profile::Calm).clients(1).seeds(0..1).shrink_runs(0)
}

#[test]
fn many_refusals_do_not_exhaust_the_search() {
    let call = |server, _| take(server, if earlier() < 14 { 81 } else { 80 });
    let failed = test(2, call).outcome().expect_err("a number repeats");
    assert_reports(&failed, &["no order explains", "This assumes that no client sends"]);
}

#[test]
fn client_may_send_a_refused_request_later() {
    let call = |server, _| match earlier() {
        0 => take(server, 81),
        1 => take(server, 80).and_then(|_| take(server, 80)),
        _ => take(server, 80),
    };
    test(u8::MAX, call).run();
}

#[test]
fn client_that_retries_for_too_long_is_restarted() {
    let call = |server, _| {
        if std::fs::File::create_new("started").is_ok() {
            while take(server, 81).is_err() {
                std::thread::sleep(std::time::Duration::from_millis(9));
            }
        }
        take(server, 80)
    };
    test(u8::MAX, call).run();
}
