//! Runs the program under kills, power losses and failures of the disk, and checks its promise.
//!
//! The program is a small log, which promises to keep each entry that it has acknowledged. Its
//! correct version must pass all seeds, and each version with a deliberate mistake must fail one.

use protosim_kernel::{Clocks, Command, Config, DiskFault, Event, Job, Machine};
use protosim_linux::{Host, Options};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::log::Mistake;

/// How often a run starts the program.
const STARTS: u64 = 8;

struct Run {
    machine: Machine,
    command: Command,
    seed: u64,
    draws: u64,
    /// The entries that the program has acknowledged or shown. They must stay.
    promised: Vec<String>,
    /// An entry after the `promised` ones, which may be there or not.
    pending: Option<String>,
    /// The number of crash points until the next fault.
    crash_points: u64,
    /// The crash point at which that fault strikes.
    stopped: Option<String>,
    /// The faults and their effects so far.
    report: Vec<String>,
}

impl Run {
    fn below(&mut self, bound: u64) -> u64 {
        self.draws += 1;
        xxh3_64_with_seed(&self.draws.to_le_bytes(), self.seed) % bound
    }

    /// The lines before the next `ok`, unless the program ends or the machine stops first.
    fn reply(&mut self, job: Job) -> Option<Vec<String>> {
        let mut lines = Vec::new();
        loop {
            for event in self.machine.run() {
                match event {
                    Event::Line { text, .. } if text == "ok" => return Some(lines),
                    Event::Line { text, .. } => {
                        lines.extend(text.strip_prefix('=').map(String::from))
                    }
                    Event::Exited { job: ended, .. } if ended == job => return None,
                    Event::Failed(_) | Event::Crashed { .. } => panic!("{event:?}"),
                    Event::CrashPoint(point) => {
                        self.crash_points -= 1;
                        self.stopped = (self.crash_points == 0).then(|| point.to_string());
                    }
                    _ => {}
                }
            }
            if self.stopped.is_some() {
                return None;
            }
            let (now, monotonic) =
                (self.machine.clocks(), self.machine.deadline().expect("it runs"));
            let realtime = now.realtime + monotonic.saturating_sub(now.monotonic);
            self.machine.set_clocks(Clocks { monotonic, realtime });
        }
    }

    fn check(&mut self, shown: Vec<String>) -> Result<(), String> {
        let (count, allowed) = (self.promised.len(), self.promised.iter().chain(&self.pending));
        let intact = allowed.zip(&shown).take_while(|(expected, found)| expected == found).count();
        if intact < count.max(shown.len()) {
            let what = if intact < shown.len() { "has other bytes" } else { "is gone" };
            return Err(format!("entry {intact} {what}, after:\n  {}", self.report.join("\n  ")));
        }
        (self.promised, self.pending) = (shown, None);
        Ok(())
    }

    /// Starts the program and makes requests, until it stops or ends.
    fn live(&mut self, requests: u64) -> Result<Job, String> {
        let job = self.machine.start(&self.command).map_err(|error| error.to_string())?;
        let Some(shown) = self.reply(job) else { return Ok(job) };
        self.check(shown)?;
        for _ in 0..requests {
            let size = [30, 700, 6000][self.below(3) as usize] + self.below(100);
            let entry = format!("{:x<1$}", self.draws, size as usize);
            self.pending = (self.below(3) > 0).then_some(entry);
            let line = format!("{}\n", self.pending.as_deref().unwrap_or("compact"));
            self.machine.write_input(job, line.as_bytes());
            if self.reply(job).is_none() {
                break;
            }
            self.promised.extend(self.pending.take());
        }
        Ok(job)
    }

    fn set_fault(&mut self, number: u64, is_on: bool) {
        match number {
            0 => self.machine.set_disk_fault(DiskFault::OneWriteError, is_on),
            1 => self.machine.set_disk_fault(DiskFault::WriteError, is_on),
            2 => self.machine.limit_disk_space(is_on.then_some(self.crash_points % 4 * 4096)),
            3 => self.machine.set_disk_fault(DiskFault::ReadError, is_on),
            _ => {}
        }
    }

    fn live_and_die(&mut self) -> Result<(), String> {
        let fault = self.below(12);
        self.crash_points = 1 + self.below(20);
        let requests = self.below(6);
        self.set_fault(fault, true);
        let job = self.live(requests)?;
        self.set_fault(fault, false);
        self.report.extend(self.machine.disk_errors());
        let moment = self.stopped.take().unwrap_or_else(|| "at rest".to_owned());
        if self.below(2) == 0 {
            self.report.push(format!("kill {moment}"));
            self.machine.kill(job);
        } else {
            self.report.push(format!("power loss {moment}"));
            let seed = self.below(u64::MAX);
            self.report.extend(self.machine.lose_power(seed).into_iter().map(|loss| loss.phrase));
        }
        self.crash_points = u64::MAX;
        Ok(())
    }
}

/// One run. The error is a report.
fn run(host: &Host, mistake: Option<Mistake>, is_strict: bool, seed: u64) -> Result<(), String> {
    let program = std::env::current_exe().expect("it runs").display().to_string();
    let config =
        Config { visible: vec![program.clone()], ..Config::new("one", [10, 0, 0, 1].into()) };
    let mut machine = host.machine(config, seed).expect("the host has room");
    machine.set_strict(is_strict);
    let arguments = vec![program, "serve".into(), format!("{mistake:?}")];
    let command = Command { arguments, directory: "/data".into(), ..Command::default() };
    let (promised, pending, stopped, report) = Default::default();
    let mut run = Run {
        machine,
        command,
        seed,
        draws: 0,
        promised,
        pending,
        crash_points: u64::MAX,
        stopped,
        report,
    };
    (1..STARTS).try_for_each(|_| run.live_and_die())?;
    let job = run.machine.start(&run.command).map_err(|error| error.to_string())?;
    let shown = run.reply(job).ok_or("the program does not start on a healthy disk")?;
    run.check(shown)
}

/// Checks that the correct program passes with the strict setting.
pub(crate) fn passes(seeds: u64) -> Result<(), String> {
    let host = Host::new(Options::default()).expect("this computer can run programs");
    (0..seeds)
        .try_for_each(|seed| run(&host, None, true, seed).map_err(|it| format!("{seed}: {it}")))
}

/// Checks that the default setting finds a mistake, and that the first report names the call.
pub(crate) fn finds(mistake: Mistake) -> Result<(), String> {
    const FAILED_SYNC: &str = "`fdatasync` of /data/log fails with EIO";
    let clues: &[&str] = match mistake {
        Mistake::NoSyncOfDirectory => &["to /data/snapshot is undone: the directory /data was not"],
        Mistake::RetryAfterFailedSync => &[FAILED_SYNC],
        Mistake::RenameBeforeSync => &["/data/snapshot lost"],
        Mistake::ReplyFromUnsyncedData => &["`write`"],
        // Both a power loss and a write-back that fails for some pages can tear a record.
        Mistake::TrustInLength | Mistake::NoChecksum => &["`write`", FAILED_SYNC],
    };
    let host = Host::new(Options::default()).expect("this computer can run programs");
    let failure = |seed| Some((seed, run(&host, Some(mistake), false, seed).err()?));
    let (seed, report) = (0..500).find_map(failure).ok_or("500 seeds pass")?;
    println!("seed {seed}: {report}");
    let has_clue = clues.iter().any(|clue| report.contains(clue));
    if has_clue { Ok(()) } else { Err(format!("the report has none of {clues:?}")) }
}
