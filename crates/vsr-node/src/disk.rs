//! The threads that read and write. One flush makes all writes durable that arrived during the
//! previous one, so concurrent requests share it.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel};
use std::thread::{self, JoinHandle};

use vsr_core::io::{DiskError, ReadError, Token, Zone};

use crate::inbox::{Arrival, Done};
use crate::storage::{Part, Storage};
use crate::telemetry::FlushMeter;

/// A read or a write of the replica.
#[derive(Debug)]
pub(crate) enum Job {
    Write { token: Token, zone: Zone, offset: u64, bytes: Vec<u8> },
    Read { token: Token, zone: Zone, offset: u64, size: u32 },
}

/// The threads of one replica's disk. Dropping it ends them after their current batch.
#[derive(Debug)]
pub(crate) struct Disk {
    log: Worker,
    checkpoints: Worker,
}

#[derive(Debug)]
struct Worker {
    jobs: Option<Sender<Vec<Job>>>,
    /// The jobs of the current round.
    next: Vec<Job>,
    thread: Option<JoinHandle<()>>,
}

impl Disk {
    pub(crate) fn start(
        storage: &Arc<dyn Storage>,
        arrivals: &SyncSender<Arrival>,
        meter: &FlushMeter,
    ) -> io::Result<Self> {
        let worker = |part, name: &str| {
            let (jobs, inbox) = channel();
            let (storage, arrivals) = (Arc::clone(storage), arrivals.clone());
            let meter = meter.clone();
            let thread = thread::Builder::new().name(name.to_owned());
            let thread = thread.spawn(move || run(part, &*storage, &inbox, &arrivals, &meter))?;
            Ok::<_, io::Error>(Worker { jobs: Some(jobs), next: Vec::new(), thread: Some(thread) })
        };
        Ok(Self {
            log: worker(Part::Log, "vsr-log")?,
            checkpoints: worker(Part::Checkpoints, "vsr-checkpoints")?,
        })
    }

    /// Adds a job to the current round.
    pub(crate) fn add(&mut self, job: Job) {
        let (Job::Write { zone, .. } | Job::Read { zone, .. }) = job;
        match Part::of(zone) {
            Part::Log => self.log.next.push(job),
            Part::Checkpoints => self.checkpoints.next.push(job),
        }
    }

    /// Starts all jobs of the round.
    pub(crate) fn submit(&mut self) {
        for worker in [&mut self.log, &mut self.checkpoints] {
            if !worker.next.is_empty() {
                let round = std::mem::take(&mut worker.next);
                let jobs = worker.jobs.as_ref().expect("open until it is dropped");
                // A worker only ends early if it panics. The replica then waits for its disk, and
                // the others continue without it.
                let _gone = jobs.send(round);
            }
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            // Another replica may use the disk next, so no write may come after this.
            let _panicked = thread.join();
        }
    }
}

fn run(
    part: Part,
    storage: &dyn Storage,
    jobs: &Receiver<Vec<Job>>,
    arrivals: &SyncSender<Arrival>,
    meter: &FlushMeter,
) {
    let mut reads_fail = false;
    while let Ok(mut batch) = jobs.recv() {
        batch.extend(jobs.try_iter().flatten());
        let done = perform(part, storage, batch, meter, &mut reads_fail);
        if arrivals.send(Arrival::Disk(done)).is_err() {
            return;
        }
    }
}

/// Performs a batch. Its writes are reported only after the flush that follows all of them.
///
/// `reads_fail` is whether the last read has failed. The replica repeats failed reads many times,
/// so only the first one is logged.
fn perform(
    part: Part,
    storage: &dyn Storage,
    batch: Vec<Job>,
    meter: &FlushMeter,
    reads_fail: &mut bool,
) -> Vec<Done> {
    let mut written = 0;
    let mut done: Vec<_> = batch
        .into_iter()
        .map(|job| match job {
            Job::Write { token, zone, offset, bytes } => {
                written += 1;
                let result = storage.write(zone, offset, &bytes);
                if let Err(error) = &result {
                    tracing::error!(?zone, %error, "a write failed");
                }
                Done::Written(token, result.map_err(|_| DiskError))
            }
            Job::Read { token, zone, offset, size } => {
                let mut bytes = vec![0; usize::try_from(size).expect("a read fits in memory")];
                let result = storage.read(zone, offset, &mut bytes).map(|()| bytes);
                let failed_before = std::mem::replace(reads_fail, result.is_err());
                if let Err(error) = &result
                    && !failed_before
                {
                    tracing::error!(?zone, offset, size, %error, "a read failed");
                }
                Done::Read(token, result.map_err(|error| read_error(&error)))
            }
        })
        .collect();
    if written > 0
        && let Err(error) = meter.measure(written, || storage.sync(part))
    {
        tracing::error!(?part, %error, "a flush failed");
        for one in &mut done {
            if let Done::Written(_, result) = one {
                *result = Err(DiskError);
            }
        }
    }
    done
}

/// What an error of [`Storage::read`] means for the replica.
pub(crate) fn read_error(error: &io::Error) -> ReadError {
    let is_lost = error.kind() == io::ErrorKind::InvalidData;
    if is_lost { ReadError::Unreadable } else { ReadError::Failed }
}
