//! Compares the time to a verdict with plain depth-first search, which stands for Porcupine's
//! algorithm. Each history is decided by both in turn, and the shortest times count.

use linearizability::read::{ReadOptions, read};
use linearizability::{Budget, CasRegister, History, Model, Options, Queue, decide};
use protosim_bench::histories::{Shape, queue, register};
use std::path::Path;
use std::time::{Duration, Instant};

/// The time limit for one verdict.
const LIMIT: Duration = Duration::from_secs(1);

/// The time for all verdicts about one history, unless the first two take longer.
const REPEAT: Duration = Duration::from_millis(200);

#[derive(Default)]
struct Tally {
    /// A part of the names of the histories to measure.
    filter: String,
    histories: usize,
    slower: usize,
}

fn main() {
    let filter = std::env::args().nth(1).unwrap_or_default();
    let mut tally = Tally { filter, ..Tally::default() };
    for operations in [100, 1_000, 10_000] {
        for clients in [1, 2, 5, 10, 30, 50] {
            for (values, crashed) in [(None, 0), (Some(5), 0), (Some(5), 30)] {
                for bad in [false, true] {
                    let shape = Shape { operations, clients, crashed, values, bad };
                    let history = register(shape, 1);
                    tally.compare(
                        &format!("register {shape:?}"),
                        &CasRegister { initial: 0 },
                        &history,
                    );
                }
            }
        }
    }
    for operations in [20, 100, 1_000] {
        for clients in [1, 2, 5, 10] {
            for values in [None, Some(20), Some(3)] {
                for bad in [false, true] {
                    let shape = Shape { operations, clients, crashed: 0, values, bad };
                    tally.compare(&format!("queue {shape:?}"), &Queue::default(), &queue(shape, 1));
                }
            }
        }
    }
    let data = std::env::var("LINEARIZABILITY_DATA").unwrap_or("data".to_owned());
    for directory in ["kv", "etcd"] {
        let Ok(files) = Path::new(&data).join("porcupine").join(directory).read_dir() else {
            continue;
        };
        let mut paths: Vec<_> = files.filter_map(|file| Some(file.ok()?.path())).collect();
        paths.sort();
        for path in paths {
            let file = std::io::BufReader::new(std::fs::File::open(&path).expect("it is listed"));
            let Ok(recording) = read(file, &ReadOptions::default()) else { continue };
            let Some((model, history)) = recording.into_store() else { continue };
            tally.compare(&path.display().to_string(), &model, &history);
        }
    }
    println!("{} histories, slower on {}", tally.histories, tally.slower);
}

impl Tally {
    fn compare<M>(&mut self, name: &str, model: &M, history: &History<M::Input, M::Output>)
    where
        M: Model + Sync,
        M::Input: Sync,
        M::Output: Sync,
        M::Key: Send + Sync,
    {
        if !name.contains(&self.filter) {
            return;
        }
        let mut best = [Duration::MAX; 2];
        let mut verdicts = [None; 2];
        let begin = Instant::now();
        while best[1] == Duration::MAX || begin.elapsed() < REPEAT {
            for (place, plain) in [false, true].into_iter().enumerate() {
                let start = Instant::now();
                let stop = || start.elapsed() > LIMIT;
                let budget = Budget { steps: u64::MAX, bytes: 2 << 30, stop: Some(&stop) };
                verdicts[place] = decide(model, history, &Options { budget, threads: 1 }, plain);
                best[place] = best[place].min(start.elapsed());
            }
        }
        // Without any verdict, both took the whole limit.
        let is_slower = best[0] > best[1] && verdicts[1].is_some();
        self.histories += 1;
        self.slower += usize::from(is_slower);
        let mark = if is_slower { "SLOWER" } else { "" };
        println!(
            "{name}: {:?} {:?}, plain {:?} {:?} {mark}",
            best[0], verdicts[0], best[1], verdicts[1]
        );
    }
}
