use std::collections::BTreeSet;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

fn main() {
    let cache = moka::sync::Cache::new(1_000_000);
    let (computed, start) = (Mutex::new(BTreeSet::new()), Instant::now());
    let work = |pause| loop {
        thread::sleep(Duration::from_millis(pause));
        let key = start.elapsed().as_millis() / 40;
        cache.get_with(key, || assert!(computed.lock().unwrap().insert(key), "computed twice"));
    };
    thread::scope(|scope| {
        for pause in [11, 17, 23] {
            scope.spawn(move || work(pause));
        }
        println!("started");
    });
}
