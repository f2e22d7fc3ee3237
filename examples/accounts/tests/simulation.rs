//! Tests the service on simulated machines.

use protosim::service::{self, Server, Test};
use redb::Durability;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// An account, and the amount to add.
type Operation = (u8, u8);

async fn call(server: Server, (account, amount): Operation) -> std::io::Result<u64> {
    let mut stream = TcpStream::connect(server.port(6000)).await?;
    stream.write_all(&[account, amount]).await?;
    stream.read_u64().await
}

fn apply(balance: &mut u64, (_, amount): &Operation) -> u64 {
    *balance += u64::from(*amount);
    *balance
}

fn test(durability: Durability) -> Test {
    service::test(move |_| accounts::serve(durability), call)
        .operations(|draw| (draw.small(0, 2), draw.small(0, 9)))
        .model(|(account, _)| *account, apply)
}

#[test]
fn durable_balances_survive_crashes() {
    test(Durability::Immediate).seeds(0..20).run();
}

#[test]
fn crash_loses_money_that_is_not_durable() {
    let failed =
        test(Durability::None).shrink_runs(500).outcome().expect_err("a crash loses money");
    let shrunk = failed.shrunk.as_ref().expect("a seed failed");
    assert!(shrunk.size.faults == 1 && shrunk.size.requests <= 3, "{failed}");
    println!("{failed}");
}
