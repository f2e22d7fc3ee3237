//! Tests the executable of the service on simulated machines. The guide shows this test.

use std::sync::LazyLock;

use protosim::service::{self, Executable, Server, Test};
use reqwest::Client;

/// Each client is a process, so it has its own connections.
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

#[test]
fn crash_loses_a_note_that_is_not_durable() {
    // With stalls, the sweep first finds a read that sees the file while it is rewritten.
    let test = notes(&[]).faults([protosim::service::FaultKind::PowerLoss]);
    let failed = test.shrink_runs(500).outcome().expect_err("a crash loses a note");
    let shrunk = failed.shrunk.as_ref().expect("a seed failed");
    assert!(shrunk.size.faults == 1 && shrunk.size.requests <= 3, "{failed}");
    println!("{failed}");
}

#[test]
fn durable_note_survives_crashes() {
    notes(&["--safe"]).regressions("regressions").seeds(0..20).run();
}
