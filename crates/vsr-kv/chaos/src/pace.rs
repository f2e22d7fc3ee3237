//! A clock that slows down with the machine.
//!
//! Tests share their processor and disk with other programs. A deadline on the wall clock would
//! then accuse a healthy cluster. This clock counts beats, in which it waits, computes and flushes,
//! as the nodes do for each write. If everything takes three times as long, so does a second of
//! this clock.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The time between two beats on an idle machine.
const BEAT: Duration = Duration::from_millis(10);

/// The computing time of a beat.
const WORK: Duration = Duration::from_micros(500);

/// A running clock. All clones show the same time.
#[derive(Clone, Debug)]
pub struct Pace(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    beats: AtomicU32,
    is_over: AtomicBool,
}

/// Uses the processor for [`WORK`]. A thread that never does so is preferred to the nodes.
fn compute() {
    let used = || {
        let time = clock_gettime(ClockId::ThreadCPUTime);
        Duration::try_from(time).expect("a time since the start of the thread")
    };
    let end = used() + WORK;
    while used() < end {}
}

/// Writes a new block, as the nodes do. The file system then flushes its journal, which takes much
/// longer than data alone while other programs write.
fn write(file: &File, beat: u32) -> io::Result<()> {
    const BLOCK: [u8; 4096] = [1; 4096];
    let block = beat % 1024;
    if block == 0 {
        file.set_len(0)?;
    }
    file.write_all_at(&BLOCK, u64::from(block) * BLOCK.len() as u64)?;
    file.sync_data()
}

impl Pace {
    /// Starts a clock that flushes a file in `directory`.
    pub(crate) fn start(directory: &Path) -> io::Result<Self> {
        let file = File::create(directory.join("pace"))?;
        let shared = Arc::<Shared>::default();
        let clock = Self(Arc::clone(&shared));
        thread::spawn(move || {
            while !shared.is_over.load(Ordering::Relaxed) {
                thread::sleep(BEAT);
                compute();
                let beat = shared.beats.fetch_add(1, Ordering::Relaxed);
                // An error, such as a full disk, must not stop the clock.
                let _flushed = write(&file, beat);
            }
        });
        Ok(clock)
    }

    /// The time since the start.
    #[must_use]
    pub fn now(&self) -> Duration {
        BEAT * self.0.beats.load(Ordering::Relaxed)
    }

    /// Waits until `holds` returns true. Returns whether it did within `patience`.
    pub fn wait(&self, patience: Duration, mut holds: impl FnMut() -> bool) -> bool {
        let began = self.now();
        loop {
            if holds() {
                return true;
            }
            if self.now() - began > patience {
                return false;
            }
            thread::sleep(BEAT);
        }
    }

    pub(crate) fn stop(&self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}
