//! Compares the command with other checkers of transactions on the same histories, each in a format
//! that the checker reads. It measures the CPU time of whole programs, and prints ratios.
//!
//! ```sh
//! CARGO_PROFILE_RELEASE_LTO=fat cargo build --release -p linearizability-cli
//! AWDIT=path/to/awdit DBCOP=path/to/dbcop ELLE="java -jar elle-cli.jar" \
//!     cargo run --release --bin checker-transactions
//! ```
//!
//! Checkers without a path are left out. dbcop gets a smaller history, because it needs much
//! longer, and causal consistency, because it does not decide stronger levels of this workload in a
//! minute.

use protosim_bench::histories::transactions::{Workload, generate};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// The number of runs of each program. The fastest one counts.
const RUNS: usize = 3;

fn main() {
    let own = std::env::var("LINEARIZABILITY")
        .unwrap_or_else(|_| "../../target/release/linearizability".to_owned());
    let directory = std::env::temp_dir().join("linearizability-bench");
    fs::create_dir_all(&directory).expect("the directory for temporary files is writable");
    let argument = std::env::args().nth(1).and_then(|count| count.parse().ok());
    let transactions = argument.unwrap_or(100_000);
    let workload =
        Workload { transactions, clients: 20, keys: 10, writes_per_key: 100, lists: true };
    let path = |name: &str| directory.join(name).display().to_string();

    let lists = generate(workload, 1);
    write(&path("lists.edn"), &lists.edn());
    let strict = measure(&format!("{own} {} --level strict-serializable", path("lists.edn")));
    println!("{transactions} transactions, 20 clients");
    println!("lists, strict serializable: {strict}");
    compare(
        "ELLE",
        "--model list-append --consistency-models strict-serializable",
        &path("lists.edn"),
        strict,
    );

    let registers = generate(Workload { lists: false, ..workload }, 2);
    write(&path("registers.jsonl"), &registers.json());
    write(&path("plume.txt"), &registers.plume());
    for (level, other) in [("read-committed", "read-committed"), ("causal", "causal")] {
        let found = measure(&format!("{own} {} --level {level}", path("registers.jsonl")));
        println!("registers, {level}: {found}");
        compare("AWDIT", &format!("check -i {other}"), &path("plume.txt"), found);
    }
    let sessions = directory.join("dbcop");
    fs::create_dir_all(&sessions).expect("the directory for temporary files is writable");
    let small =
        generate(Workload { transactions: transactions / 500, lists: false, ..workload }, 3);
    let file = sessions.join("history.json");
    write(&file.display().to_string(), &small.dbcop());
    write(&path("small.jsonl"), &small.json());
    let found = measure(&format!("{own} {} --level causal", path("small.jsonl")));
    println!("registers, causal, {} transactions: {found}", transactions / 500);
    let directory = sessions.display().to_string();
    compare("DBCOP", "verify --consistency causal --input-dir", &directory, found);
}

fn write(path: &str, text: &str) {
    fs::write(Path::new(path), text).expect("the file is writable");
}

/// A measured program.
#[derive(Debug, Clone, Copy)]
struct Measured {
    /// The CPU time in milliseconds, of user and system.
    cpu_ms: u64,
    /// The exit code. 0 means that the history has the level.
    code: i32,
}

impl std::fmt::Display for Measured {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} ms of CPU time, exit code {}", self.cpu_ms, self.code)
    }
}

fn compare(variable: &str, arguments: &str, file: &str, own: Measured) {
    let Ok(program) = std::env::var(variable) else {
        println!("  {variable} is not set");
        return;
    };
    let other = measure(&format!("{program} {arguments} {file}"));
    let ratio = other.cpu_ms as f64 / own.cpu_ms.max(1) as f64;
    println!("  {variable} {other}: {ratio:.1} times as long");
}

/// Runs a command line several times.
fn measure(line: &str) -> Measured {
    let mut best = Measured { cpu_ms: u64::MAX, code: 0 };
    for _ in 0..RUNS {
        let before = children_ms();
        let status = Command::new("sh")
            .args(["-c", &format!("exec {line}")])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .expect("there is a shell");
        let cpu_ms = children_ms() - before;
        if cpu_ms < best.cpu_ms {
            best = Measured { cpu_ms, code: status.code().unwrap_or(-1) };
        }
    }
    best
}

/// The CPU time of all programs that this one has started and that have ended. Linux counts it in
/// hundredths of a second.
fn children_ms() -> u64 {
    let stat = fs::read_to_string("/proc/self/stat").expect("Linux has it");
    let fields: Vec<&str> = stat.rsplit_once(')').expect("a name").1.split_whitespace().collect();
    let ticks = |index: usize| fields[index].parse::<u64>().expect("a number");
    (ticks(13) + ticks(14)) * 10
}
