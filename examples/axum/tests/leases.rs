//! Tests a service that chooses its own IDs, and whose answers depend on time. The guide shows it.

use std::sync::{LazyLock, Mutex};

use protosim::service::{self, Server, Test};
use reqwest::Client;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Operation {
    Acquire,
    /// Renews the lease that this client got last.
    Renew,
}

/// The ID of the lease that the client holds now.
type Answer = Option<String>;

/// Each client is a process, so it has its own connections and its own lease.
static HTTP: LazyLock<Client> = LazyLock::new(Client::new);
static MINE: Mutex<Answer> = Mutex::new(None);

async fn call(server: Server, renew: &str, operation: Operation) -> reqwest::Result<Answer> {
    let request = match (operation, MINE.lock().unwrap().clone()) {
        (Operation::Acquire, _) => HTTP.post(format!("http://{server}:8080/acquire")),
        (Operation::Renew, Some(id)) => HTTP.post(format!("http://{server}:8080/{renew}")).body(id),
        (Operation::Renew, None) => return Ok(None),
    };
    let id = request.send().await?.error_for_status()?.text().await?;
    Ok((!id.is_empty()).then(|| MINE.lock().unwrap().insert(id).clone()))
}

/// The state is the ID of the last lease.
fn step(last: &Answer, operation: &Operation, answer: Option<&Answer>) -> Vec<Answer> {
    match (operation, answer) {
        (Operation::Acquire, Some(Some(id))) => vec![Some(id.clone())],
        (Operation::Renew, Some(Some(id))) if last.as_ref() != Some(id) => vec![],
        // A lease may expire at any time, so a refusal is always right.
        _ => vec![last.clone()],
    }
}

fn test(renew: &'static str) -> Test {
    service::test(
        |_| notes::leases::serve(),
        move |server, operation| call(server, renew, operation),
    )
    .operations(|draw| if draw.chance_ppm(500_000) { Operation::Acquire } else { Operation::Renew })
    .nondeterministic_model(|_| (), step)
}

#[test]
fn only_the_last_lease_is_renewed() {
    test("renew").seeds(0..20).run();
}

#[test]
fn renewal_of_another_lease_is_found() {
    let test = test("renew-any").seeds(0..20).shrink_runs(500);
    let failed = test.outcome().expect_err("two clients hold the lease");
    let shrunk = failed.shrunk.as_ref().expect("a seed failed");
    assert!(shrunk.size.faults == 0 && shrunk.size.requests == 3, "{failed}");
    println!("{failed}");
}
