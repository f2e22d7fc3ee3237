//! Checks who receives credentials, with scripted HTTP servers on loopback.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;

use super::Registry;
use crate::image::manifest::Source as _;

const PASSWORD: &str = "Basic dummy-password";
const TOKEN: &str = "Bearer dummy-token";
const ANONYMOUS: &str = "";

/// The servers of a test. The registry shares its host with `OTHER_PORT`.
const REGISTRY: usize = 0;
const OTHER_PORT: usize = 1;
const OTHER_HOST: usize = 2;
const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.1", "localhost"];

/// The body of every response. It serves both as a token and as a blob.
const BODY: &str = r#"{"token": "dummy-token"}"#;

#[derive(Clone, Copy)]
enum Reply {
    Ok,
    RedirectTo(usize),
    AskForPassword,
    AskForTokenFrom(usize),
}

struct Pull {
    result: Result<String, String>,
    /// The `Authorization` header of each request, by server.
    received: [Vec<String>; 3],
}

/// Pulls a manifest. Each server sends its replies in order, and then repeats the last one.
fn pull(scripts: [&[Reply]; 3]) -> Pull {
    let servers = [REGISTRY, OTHER_PORT, OTHER_HOST];
    let listeners = servers.map(|_| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = servers.map(|server| {
        format!("{}:{}", HOSTS[server], listeners[server].local_addr().unwrap().port())
    });
    let directory = tempfile::tempdir().unwrap();
    let reference = format!("{}/app", addresses[REGISTRY]);
    let mut registry = Registry::new(&reference, directory.path().join("body")).unwrap();
    registry.login = Some(PASSWORD.to_owned());

    thread::scope(|scope| {
        let threads = servers.map(|server| {
            let listener = &listeners[server];
            let addresses = &addresses;
            scope.spawn(move || serve(listener, scripts[server], addresses))
        });
        let result = match registry.open(&registry.manifest) {
            Ok(body) => Ok(io::read_to_string(body).unwrap()),
            Err(error) => Err(error.to_string()),
        };
        for listener in &listeners {
            TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        }
        Pull { result, received: threads.map(|thread| thread.join().unwrap()) }
    })
}

/// Serves until a connection closes without a request. Returns the `Authorization` headers.
fn serve(listener: &TcpListener, script: &[Reply], addresses: &[String]) -> Vec<String> {
    let mut received = Vec::new();
    loop {
        let (mut stream, _) = listener.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let request: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        if request.is_empty() {
            return received;
        }

        let head = match script[received.len().min(script.len() - 1)] {
            Reply::Ok => "200 OK".to_owned(),
            Reply::RedirectTo(server) => {
                format!("307 Temporary Redirect\r\nLocation: http://{}/moved", addresses[server])
            }
            Reply::AskForPassword => "401 Unauthorized\r\nWWW-Authenticate: Basic".to_owned(),
            Reply::AskForTokenFrom(server) => format!(
                "401 Unauthorized\r\nWWW-Authenticate: Bearer realm=\"http://{}/token\"",
                addresses[server]
            ),
        };
        let authorization = request.iter().find_map(|line| line.strip_prefix("Authorization: "));
        received.push(authorization.unwrap_or(ANONYMOUS).to_owned());
        let response = format!("HTTP/1.1 {head}\r\nConnection: close\r\n\r\n{BODY}");
        stream.write_all(response.as_bytes()).unwrap();
    }
}

#[test]
fn challenge_after_a_redirect_to_another_origin_is_not_answered() {
    for other in [OTHER_PORT, OTHER_HOST] {
        let challenge = &[Reply::AskForTokenFrom(other)];
        let pull = pull([&[Reply::RedirectTo(other)], challenge, challenge]);
        assert_eq!(pull.received[other], [ANONYMOUS]);
        assert!(pull.result.unwrap_err().contains("redirects to another server"));
    }
}

#[test]
fn token_service_gets_the_password_and_only_the_registry_gets_the_token() {
    for (service, mirror) in [(OTHER_PORT, OTHER_HOST), (OTHER_HOST, OTHER_PORT)] {
        let registry = &[Reply::AskForTokenFrom(service), Reply::RedirectTo(mirror)];
        let pull = pull([registry, &[Reply::Ok], &[Reply::Ok]]);
        assert_eq!(pull.received[REGISTRY], [ANONYMOUS, TOKEN]);
        assert_eq!(pull.received[service], [PASSWORD]);
        assert_eq!(pull.received[mirror], [ANONYMOUS]);
        assert_eq!(pull.result.unwrap(), BODY);
    }
}

#[test]
fn redirected_token_request_has_no_password() {
    for other in [OTHER_PORT, OTHER_HOST] {
        let registry = &[Reply::AskForTokenFrom(REGISTRY), Reply::RedirectTo(other), Reply::Ok];
        let pull = pull([registry, &[Reply::Ok], &[Reply::Ok]]);
        assert_eq!(pull.received[REGISTRY], [ANONYMOUS, PASSWORD, TOKEN]);
        assert_eq!(pull.received[other], [ANONYMOUS]);
    }
}

#[test]
fn password_follows_redirects_until_one_leaves_the_registry() {
    let registry = &[
        Reply::AskForPassword,
        Reply::RedirectTo(REGISTRY),
        Reply::RedirectTo(OTHER_HOST),
        Reply::Ok,
    ];
    let pull = pull([registry, &[Reply::Ok], &[Reply::RedirectTo(REGISTRY)]]);
    assert_eq!(pull.received[REGISTRY], [ANONYMOUS, PASSWORD, PASSWORD, ANONYMOUS]);
    assert_eq!(pull.received[OTHER_HOST], [ANONYMOUS]);
}

#[test]
fn redirect_loop_is_an_error() {
    let pull = pull([&[Reply::RedirectTo(REGISTRY)], &[Reply::Ok], &[Reply::Ok]]);
    assert!(pull.result.unwrap_err().contains("redirects"));
}
