//! Hangs in the way that its argument names.

use std::sync::Mutex;
use std::thread::{sleep, spawn};
use std::time::Duration;

static STOCK: Mutex<()> = Mutex::new(());
static LEDGER: Mutex<()> = Mutex::new(());

fn refund() {
    let _ledger = LEDGER.lock();
    sleep(Duration::from_secs(1));
    let _stock = STOCK.lock();
}

fn audit() {
    let _ledger = LEDGER.lock();
    sleep(Duration::from_secs(1));
    let _stock = STOCK.lock();
}

fn main() {
    let mode = std::env::args().nth(1).unwrap();
    let _stock = STOCK.lock();
    if mode.contains("browse") {
        spawn(|| drop(STOCK.lock()));
    }
    spawn(if mode.contains("refund") { refund } else { audit });
    sleep(Duration::from_secs(1));
    let _ledger = LEDGER.lock();
}
