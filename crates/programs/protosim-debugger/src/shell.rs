//! `--exec MACHINE`: an interactive shell in a fork of the run.
//!
//! It connects the user's terminal to a simulated one. Simulated time stands still while a program
//! waits for the keyboard.
//!
//! Nothing that the user does in a fork changes the run itself. The loop in `run` passes on the
//! keys, advances the fork by one `INTERVAL`, and prints the new output.

#![expect(clippy::disallowed_methods, reason = "the user types in real time")]

use std::io::{self, BufRead as _, IsTerminal as _, Write as _};
use std::sync::mpsc::{Receiver, channel};

use protosim_cluster::Simulation;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use protosim_engine::format;

use crate::terminal::{self, RawMode};

/// How often the screen is updated, in virtual time.
const INTERVAL: Span = Span::from_us(500);

/// Ctrl-D.
const END_OF_FILE: u8 = 0x04;

/// Rows and columns, if standard input is not a terminal.
const DEFAULT_SIZE: [u16; 2] = [24, 80];

/// The user's input, at most a line at a time.
fn keyboard() -> Receiver<Vec<u8>> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut input = io::stdin().lock();
        while let Ok(keys) = input.fill_buf()
            && let Some(line) = keys.split_inclusive(|key| *key == b'\n').next()
            && sender.send(line.to_vec()).is_ok()
        {
            let length = line.len();
            input.consume(length);
        }
    });
    receiver
}

/// The command that starts bash, or else sh, with a prompt that names the machine.
fn shell_command(machine: &str, is_terminal: bool) -> String {
    let term = if is_terminal { std::env::var("TERM").ok() } else { None };
    let variables =
        [format!("TERM={}", term.as_deref().unwrap_or("dumb")), format!("PS1={machine}$ ")];
    let variables = shlex::try_join(variables.iter().map(String::as_str)).unwrap_or_default();
    format!(
        "command -v bash >/dev/null && set -- bash --norc || set -- sh; exec env {variables} \"$@\""
    )
}

/// Serves the user until the shell exits, or its machine loses power.
pub(super) fn run(fork: &mut Simulation, machine: &str) -> Result<(), Diagnostic> {
    let now = format::time(fork.now());
    let is_terminal = io::stdin().is_terminal();
    let command = shell_command(machine, is_terminal);
    let refuse =
        |error| Diagnostic::new(format!("at {now}, {error}")).hint("choose another moment");
    let node = fork
        .open_terminal(machine, &command, terminal::size().unwrap_or(DEFAULT_SIZE))
        .map_err(refuse)?;
    crate::say(&format!(
        "This is {machine} at {now}, in a fork of the run. Time passes only while a command runs:\n\
         `sleep 1` advances it by a second. `exit` ends the fork.\n"
    ));

    let raw_mode = RawMode::enter();
    if let Err(error) = &raw_mode {
        tracing::debug!(%error, "no raw mode, so the shell gets its input line by line");
    }
    let keyboard = keyboard();
    let mut keys = Vec::new();
    let end = loop {
        let screen = match fork.use_terminal(node, keys, INTERVAL) {
            Ok(screen) => screen,
            Err(reason) => break reason,
        };
        let shown = io::stdout().write_all(&screen.output).and_then(|()| io::stdout().flush());
        if screen.has_exited || shown.is_err() {
            break "the shell has exited".to_owned();
        }
        // A script types each line at its prompt. A person may also interrupt a command.
        keys = match (screen.awaits_keys, is_terminal) {
            (true, _) => keyboard.recv().unwrap_or_else(|_| vec![END_OF_FILE]),
            (false, true) => keyboard.try_recv().unwrap_or_default(),
            (false, false) => Vec::new(),
        };
    };
    drop(raw_mode);
    crate::say(&format!("\nThe fork ends at {}: {end}.\n", format::time(fork.now())));
    Ok(())
}
