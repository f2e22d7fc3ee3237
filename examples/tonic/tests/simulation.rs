//! Tests the service on simulated machines.

use std::convert::Infallible;
use std::time::Duration;

use bank::bank_client::BankClient;
use bank::{Balance, Deposit};
use protosim::service::{self, Executable, Server, Test};
use tokio::sync::Mutex;
use tokio::sync::mpsc::{Sender, channel};
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// Both directions of the call.
type Stream = (Sender<Deposit>, Streaming<Balance>);

async fn open(server: Server) -> bank::Result<Stream> {
    let mut bank = BankClient::connect(format!("http://{server}:50051")).await?;
    let (sender, deposits) = channel(1);
    Ok((sender, bank.add(ReceiverStream::new(deposits)).await?.into_inner()))
}

/// Repeats the deposit until the server confirms it.
async fn call(server: Server, deposit: Deposit) -> Result<u64, Infallible> {
    static KEPT: Mutex<Option<Stream>> = Mutex::const_new(None);
    loop {
        let open_stream = KEPT.lock().await.take();
        let stream = match open_stream {
            Some(stream) => Ok(stream),
            None => open(server).await,
        };
        if let Ok((deposits, mut balances)) = stream
            && deposits.send(deposit).await.is_ok()
            && let Ok(Some(balance)) = balances.message().await
        {
            *KEPT.lock().await = Some((deposits, balances));
            return Ok(balance.amount);
        }
        sleep(Duration::from_millis(100)).await;
    }
}

fn apply(balance: &mut u64, deposit: &Deposit) -> u64 {
    *balance += deposit.amount;
    *balance
}

fn test(has_keys: bool) -> Test {
    service::test(|_| Executable::new(env!("CARGO_BIN_EXE_bank")), call)
        .operations(move |draw| Deposit {
            amount: draw.small(1, 9).into(),
            key: if has_keys { draw.unique() } else { 0 },
        })
        .model(|_| (), apply)
}

#[test]
fn repeated_deposit_without_a_key_counts_twice() {
    let failed = test(false).shrink_runs(500).outcome().expect_err("a deposit counts twice");
    let shrunk = failed.shrunk.as_ref().expect("a seed failed");
    assert!(shrunk.size.faults <= 3 && shrunk.size.requests <= 2, "{failed}");
    println!("{failed}");
}

#[test]
fn repeated_deposit_with_a_key_counts_once() {
    test(true).seeds(0..10).run();
}
