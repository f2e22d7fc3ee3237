//! An audit fails long after another thread has overdrawn the account.

use std::sync::Mutex;
use std::thread::{scope, sleep};
use std::time::Duration;

fn deposit(balance: &mut i64, amount: i64) {
    *balance += amount;
}

fn charge_fee(balance: &mut i64, rate: f64) {
    *balance -= (rate * 1000.0) as i64;
}

fn teller(account: &Mutex<Box<i64>>) {
    for day in 0.. {
        sleep(Duration::from_millis(500));
        match day {
            ..7 => deposit(&mut account.lock().unwrap(), day),
            7 => charge_fee(&mut account.lock().unwrap(), 0.5),
            _ => {}
        }
    }
}

fn audit(balance: &i64) {
    assert!(*balance >= 0);
}

fn main() {
    let account = Mutex::new(Box::new(100));
    scope(|scope| {
        scope.spawn(|| teller(&account));
        loop {
            sleep(Duration::from_millis(1300));
            audit(&account.lock().unwrap());
        }
    })
}
