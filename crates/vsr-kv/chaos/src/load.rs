//! Clients that send random commands until they are told to stop.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use vsr_core::jitter::Jitter;

use crate::client::{Connection, REPLY_MAX};
use crate::history::{Answer, Call, Log};

/// Clients use new keys after this time. Short histories are checked faster.
const KEYS_LIVE: Duration = Duration::from_secs(5);

/// The number of attempts to read a key in the end.
const READS_MAX: u32 = 6;

/// The number of keys at a time.
const KEYS: u64 = 8;

/// Running clients.
#[derive(Debug)]
pub struct Load {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<Log>>,
}

#[derive(Debug)]
struct Shared {
    start: Instant,
    ports: Vec<u16>,
    pause: Duration,
    is_over: AtomicBool,
}

impl Load {
    /// Starts clients that pause for `pause` on average between two commands.
    #[must_use]
    pub fn start(ports: Vec<u16>, clients: u64, pause: Duration, seed: u64) -> Self {
        let (start, is_over) = (Instant::now(), AtomicBool::new(false));
        let shared = Arc::new(Shared { start, ports, pause, is_over });
        let client = |number| {
            let (log, shared) = (Log::new(start, number, clients + 1), Arc::clone(&shared));
            let jitter = Jitter::new(seed ^ number << 32);
            thread::spawn(move || shared.run(log, jitter))
        };
        let clients = (0..clients).map(client).collect();
        Self { shared, clients }
    }

    /// Ends the clients and reads every key once more, so that each lost write is seen. Returns the
    /// history.
    ///
    /// # Errors
    ///
    /// When a key cannot be read. All nodes must run.
    ///
    /// # Panics
    ///
    /// When a client has panicked.
    pub fn finish(self) -> std::io::Result<Vec<Log>> {
        self.shared.is_over.store(true, Ordering::Relaxed);
        let clients = self.clients.into_iter();
        let mut logs: Vec<_> = clients.map(|client| client.join().expect("a client")).collect();
        let mut reader = Log::new(self.shared.start, logs.len() as u64, logs.len() as u64 + 1);
        let mut connection = Connection::open_for(self.shared.ports[0], REPLY_MAX)?;
        for age in 0..=self.shared.age() {
            for key in 0..KEYS {
                let key = name(age, key);
                // A machine that stalls for seconds delays a read for longer than the server waits.
                let mut read = || reader.call(&mut connection, &key, Call::Get);
                (1..READS_MAX).find_map(|_| read().ok()).map_or_else(read, Ok)?;
            }
        }
        logs.push(reader);
        Ok(logs)
    }
}

fn name(age: u64, key: u64) -> String {
    format!("k{age}.{key}")
}

impl Shared {
    /// The number of times that the keys have changed.
    fn age(&self) -> u64 {
        self.start.elapsed().as_secs() / KEYS_LIVE.as_secs()
    }

    fn run(&self, mut log: Log, mut jitter: Jitter) -> Log {
        let mut connection = None;
        let mut count = 0;
        while !self.is_over.load(Ordering::Relaxed) {
            let pause = vsr_core::time::Duration::from_us(
                u64::try_from(self.pause.as_micros()).expect("a short pause"),
            );
            thread::sleep(Duration::from_nanos(jitter.around(pause).as_ns()));
            let Some(open) = &mut connection else {
                let port = self.ports[index(jitter.below(self.ports.len() as u64))];
                connection = Connection::open(port).ok();
                continue;
            };
            count += 1;
            let key = name(self.age(), jitter.below(KEYS));
            let call = draw(&mut jitter, count);
            let answer: std::io::Result<Answer> = log.call(open, &key, call);
            // A client stays with its node while it gets replies, and for some time only.
            if answer.is_err() || jitter.below(100) == 0 {
                connection = None;
            }
        }
        log
    }
}

fn draw(jitter: &mut Jitter, count: u64) -> Call {
    let value = || format!("{count}");
    match jitter.below(12) {
        0..=2 => Call::Get,
        3..=4 => Call::Set(value()),
        5 => Call::SetIfAbsent(value()),
        6 => Call::SetIfPresent(value()),
        7 => Call::Append(value()),
        8 => Call::Delete,
        _ => Call::Increment,
    }
}

fn index(number: u64) -> usize {
    usize::try_from(number).expect("a small number")
}
