//! Prints the time to each verdict and to its explanation, and the memory. It measures CPU time.

use linearizability::read::{ReadOptions, read};
use linearizability::{
    Budget, CasRegister, History, KeyValue, Model, Options, Verdict, check_with, explain,
};
use protosim_bench::histories::{Shape, key_value, register};
use std::path::Path;
use std::time::{Duration, Instant};

fn main() {
    let filter = std::env::args().nth(1).unwrap_or_default();
    for (clients, values, operations) in [
        (10, None, 10_000),
        (30, None, 10_000),
        (50, None, 10_000),
        (10, Some(5), 10_000),
        (30, Some(5), 10_000),
        (50, Some(5), 10_000),
    ] {
        for crashed in [0, 30] {
            for bad in [false, true] {
                let shape = Shape { operations, clients, crashed, values, bad };
                let name = format!("register {shape:?}");
                if name.contains(&filter) {
                    run(&name, &CasRegister { initial: 0 }, &register(shape, 1), 1);
                }
            }
        }
    }
    let name = "key-value 1,000,000 ops 100 keys 50 clients";
    if name.contains(&filter) {
        let (symbols, history) = key_value(1_000_000, 1);
        let model = KeyValue::new(symbols);
        run(name, &model, &history, 1);
        run(name, &model, &history, 2);
    }
    let data = std::env::var("LINEARIZABILITY_DATA").unwrap_or("data".to_owned());
    for directory in ["kv", "etcd"] {
        let Ok(files) = Path::new(&data).join("porcupine").join(directory).read_dir() else {
            continue;
        };
        let mut paths: Vec<_> = files.filter_map(|file| Some(file.ok()?.path())).collect();
        paths.sort();
        for path in paths.iter().filter(|path| path.to_string_lossy().contains(&filter)) {
            let file = std::io::BufReader::new(std::fs::File::open(path).expect("it is listed"));
            let Ok(recording) = read(file, &ReadOptions::default()) else { continue };
            let Some((model, history)) = recording.into_store() else { continue };
            run(&path.display().to_string(), &model, &history, 1);
        }
    }
}

/// The mean time of `work`, repeated for a while, and its last result.
fn time<R>(threads: usize, work: impl Fn() -> R) -> (Duration, R) {
    let (begin, before) = (Instant::now(), processor_time());
    let mut count = 0;
    loop {
        let result = work();
        count += 1;
        if begin.elapsed() > Duration::from_millis(200) {
            let taken = match (threads, before, processor_time()) {
                (1, Some(before), Some(after)) => after - before,
                _ => begin.elapsed(),
            };
            return (taken / count, result);
        }
    }
}

fn run<M>(name: &str, model: &M, history: &History<M::Input, M::Output>, threads: usize)
where
    M: Model + Sync,
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let options = Options { threads, ..Options::default() };
    let (taken, verdict) = time(threads, || check_with(model, history, &options));
    let words = match verdict {
        Verdict::Linearizable(_) => "linearizable".to_owned(),
        Verdict::NotLinearizable(violation) => {
            let explained = || explain(model, history, &violation, &Budget::default());
            let (taken, evidence) = time(1, explained);
            let count = evidence.operations.len();
            format!("not linearizable, explained by {count} operations in {taken:?}")
        }
        Verdict::Unknown(exhausted) => format!("unknown: {exhausted}"),
    };
    println!("{name}, {threads} threads: {taken:?} {words}; {}", memory());
}

/// CPU time of this thread, if the system reports it.
fn processor_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    text.split_ascii_whitespace().next()?.parse().ok().map(Duration::from_nanos)
}

/// The largest memory of the process, if the system reports it.
fn memory() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with("VmHWM")).unwrap_or("");
    line.split_ascii_whitespace().collect::<Vec<_>>().join(" ")
}
