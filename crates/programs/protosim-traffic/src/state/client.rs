//! Talks to a command-line client, such as `psql`, on a machine that runs without its cluster.
//!
//! All scripts finish by printing the line `end`. So a partial answer is never mistaken
//! for a complete one, whatever the client's exit code is.

use protosim_kernel::{Command, Event, Job, Machine, Stream};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::{State, Table};

/// The virtual time that an answer may take, in seconds.
const TIMEOUT_SECONDS: u64 = 10;

pub(super) struct Client<'a> {
    machine: &'a mut Machine,
    job: Job,
}

impl<'a> Client<'a> {
    /// Starts the `login` command with further arguments.
    pub(super) fn start(
        machine: &'a mut Machine,
        login: &Command,
        arguments: &[&str],
    ) -> Result<Self, String> {
        let mut command = login.clone();
        command.arguments.extend(arguments.iter().copied().map(str::to_owned));
        let job = machine.start(&command).map_err(|error| error.to_string())?;
        Ok(Self { machine, job })
    }

    /// Sends a script, and returns the lines that it prints before `end`.
    pub(super) fn ask(&mut self, script: &str) -> Result<Vec<String>, String> {
        self.machine.write_input(self.job, script.as_bytes());
        let deadline = self.machine.clocks().monotonic + TIMEOUT_SECONDS * 1_000_000_000;
        let mut output = Vec::new();
        let mut errors = Vec::new();
        loop {
            for event in self.machine.run() {
                if let Event::Failed(error) = event {
                    return Err(error.to_string());
                }
                if matches!(event, Event::Exited { job, .. } if job == self.job) {
                    // `redis-cli` prints the server's errors as ordinary output.
                    let lines = if errors.is_empty() { output } else { errors };
                    return Err(lines.join(" ").trim().to_owned());
                }
                let Event::Line { job, stream, text } = event else { continue };
                match stream {
                    _ if job != self.job => {}
                    Stream::Stdout if text == "end" => return Ok(output),
                    Stream::Stdout => output.push(text),
                    Stream::Stderr | Stream::Assertions => errors.push(text),
                }
            }
            let Some(next) = self.machine.deadline().filter(|next| *next < deadline) else {
                return Err(format!("no answer within {TIMEOUT_SECONDS}s; is a table locked?"));
            };
            let mut clocks = self.machine.clocks();
            clocks.advance(next - clocks.monotonic);
            self.machine.set_clocks(clocks);
        }
    }

    /// Sends a script that prints `[name, key, generated, references]` for each table, followed by
    /// one object for each of its rows.
    pub(super) fn ask_for_tables(&mut self, script: &str) -> Result<State, String> {
        // The kernel splits very long lines, so line breaks mean nothing.
        let output = self.ask(script)?.concat();
        let mut tables: Vec<(String, Table)> = Vec::new();
        for value in Deserializer::from_str(&output).into_iter::<&RawValue>() {
            let text = value.map_err(unexpected_output)?.get();
            if text.starts_with('{')
                && let Some((_, table)) = tables.last_mut()
            {
                table.rows.push(text.to_owned());
            } else {
                let (name, key, generated, references) =
                    serde_json::from_str(text).map_err(unexpected_output)?;
                tables.push((name, Table { key, generated, references, rows: Vec::new() }));
            }
        }

        let mut state = State::default();
        for (name, table) in tables {
            state.insert(name, table);
        }
        Ok(state)
    }
}

/// Frees its connection for the next client.
impl Drop for Client<'_> {
    fn drop(&mut self) {
        self.machine.kill(self.job);
    }
}

pub(super) fn unexpected_output(error: serde_json::Error) -> String {
    format!("unexpected output of its client: {error}")
}
