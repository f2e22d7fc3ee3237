//! The test of docs/guides/rust-service.md, which finds a bug in examples/axum.

use std::sync::LazyLock;

use protosim::service::{self, Executable, Server, Test};
use reqwest::Client;

static HTTP: LazyLock<Client> = LazyLock::new(Client::new);

/// Writes a note, or reads it.
type Operation = Option<String>;

async fn call(server: Server, operation: Operation) -> reqwest::Result<String> {
    let url = format!("http://{server}:8080/note");
    let request = match operation {
        Some(note) => HTTP.put(url).body(note),
        None => HTTP.get(url),
    };
    request.send().await?.error_for_status()?.text().await
}

fn apply(note: &mut String, operation: &Operation) -> String {
    let Some(new) = operation else { return note.clone() };
    note.clone_from(new);
    String::new()
}

fn notes(arguments: &'static [&str]) -> Test {
    service::test(move |_| Executable::new(env!("CARGO_BIN_EXE_notes")).args(arguments), call)
        .operations(|draw| draw.chance_ppm(500_000).then(|| format!("note {}", draw.unique())))
        .model(|_| (), apply)
}

#[test]
#[should_panic(expected = "no order explains")]
fn service_is_linearizable() {
    notes(&[]).run();
}
