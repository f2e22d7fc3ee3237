//! Tests the service on simulated machines. The README shows this test.

use protosim::Test;
use protosim_tokio::{Host, Server};
use reqwest::Client;

/// Writes a note, or reads it.
type Operation = Option<String>;

async fn call(server: Server, path: &str, operation: Operation) -> reqwest::Result<String> {
    let client = server.keep(Client::new);
    let url = format!("http://{server}:8080/{path}");
    let request = match operation {
        Some(note) => client.put(url).body(note),
        None => client.get(url),
    };
    request.send().await?.error_for_status()?.text().await
}

fn apply(note: &mut String, operation: &Operation) -> String {
    let Some(new) = operation else { return note.clone() };
    note.clone_from(new);
    String::new()
}

fn test(path: &'static str) -> Test<Host<Operation, String>> {
    protosim_tokio::test(|_| notes::serve(), move |server, operation| call(server, path, operation))
        .operations(|draw| draw.chance_ppm(500_000).then(|| format!("note {}", draw.unique())))
        .model(|_| (), apply)
        .servers(1)
}

#[test]
fn crash_loses_a_note_that_is_not_durable() {
    let failed = test("note").seeds(30..40).outcome().expect_err("a crash loses a note");
    let shrunk = failed.shrunk.as_ref().expect("a seed failed");
    assert!(shrunk.size.faults == 1 && shrunk.size.requests <= 3, "{failed}");
    println!("{failed}");
}

#[test]
fn durable_note_survives_crashes() {
    test("safe-note").seeds(0..20).run();
}
