//! Checks recorded histories.

use clap::Parser;
use linearizability_cli::{CheckArgs, CommandError, Host, INTERRUPTED, USAGE, run};
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Checks whether a recorded history is linearizable, or which isolation level its transactions
/// have. The format and the model of the file are recognized.
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    #[command(flatten)]
    check: CheckArgs,
}

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// The time that a check has after a signal to say what it knows.
const GRACE: Duration = Duration::from_millis(500);

#[expect(clippy::exit, clippy::disallowed_methods, reason = "a signal must end the process")]
fn interrupt() {
    IS_INTERRUPTED.store(true, Ordering::Relaxed);
    std::thread::sleep(GRACE);
    std::process::exit(INTERRUPTED.into());
}

/// Prints a text. A closed pipe is no error.
fn print(text: &str) -> io::Result<()> {
    let mut out = anstream::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        done => done,
    }
}

#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "results show how long a check took, and a budget may limit its time"
)]
fn main() -> ExitCode {
    let cli = Cli::parse();
    let begin = std::time::Instant::now();
    let host = Host {
        now: &|| u64::try_from(begin.elapsed().as_nanos()).unwrap_or(u64::MAX),
        is_interrupted: &|| IS_INTERRUPTED.load(Ordering::Relaxed),
        print: &print,
    };
    let listening = ctrlc::set_handler(interrupt).map_err(io::Error::other);
    match listening.map_err(CommandError::from).and_then(|()| run(&cli.check, host)) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            // If stderr is closed, the exit code still counts.
            writeln!(io::stderr(), "error: {error}").ok();
            ExitCode::from(if matches!(error, CommandError::Usage(_)) { USAGE } else { 1 })
        }
    }
}
