//! Parses a command line more leniently than clap does alone.
//!
//! Options may precede their subcommand, so that reports can print one prefix, such as
//! `protosim --set sync=no`, before every command that they recommend. Without a subcommand, the
//! line means `run`.

use std::ffi::OsString;

use clap::{ArgMatches, Command};

use super::{CliError, Output};

const DEFAULT_SUBCOMMAND: &str = "run";

/// The options that are valid without a subcommand.
const ROOT_OPTIONS: [&str; 4] = ["-h", "--help", "-V", "--version"];

/// Parses the `words` after the name of the executable. Exits for `--help`, and for any mistake
/// that clap explains.
///
/// # Errors
///
/// If the line asks for `check`, and this executable does not have that subcommand.
pub fn parse(command: Command, mut words: Vec<OsString>) -> Result<ArgMatches, CliError> {
    if let Some(index) = subcommand_index(&command, &words) {
        words[..=index].rotate_right(1);
    } else if !words.iter().all(|word| ROOT_OPTIONS.iter().any(|option| word == option)) {
        words.insert(0, DEFAULT_SUBCOMMAND.into());
    }

    let has_check = command.find_subcommand("check").is_some();
    let error = match command.no_binary_name(true).try_get_matches_from(&words) {
        Ok(matches) => {
            if matches.subcommand().is_some_and(|(_, own)| Output::is_json_in(own)) {
                super::error::print_as_records();
            }
            return Ok(matches);
        }
        Err(error) => error,
    };

    if error.use_stderr() && !has_check && words.first().is_some_and(|word| word == "check") {
        return Err(CliError::usage("this program has no command `check`")
            .hint("use `protosim check FILE`"));
    }
    error.exit()
}

/// The index of the first word that is neither an option nor the value of one.
fn subcommand_index(command: &Command, words: &[OsString]) -> Option<usize> {
    let default = command.find_subcommand(DEFAULT_SUBCOMMAND).expect("every executable has it");
    let takes_value = |name: &str| {
        let mut options = default.get_arguments();
        options.any(|option| option.get_long() == Some(name) && option.get_action().takes_values())
    };

    let mut index = 0;
    loop {
        let word = words.get(index)?.to_string_lossy();
        if !word.starts_with('-') {
            return Some(index);
        }
        index += if word.strip_prefix("--").is_some_and(takes_value) { 2 } else { 1 };
    }
}
