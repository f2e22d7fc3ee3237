//! Keeps the page of `-h` to one screen. `--help` still has everything.

use clap::Command;

/// Limits the short help to the arguments and to the `common` options, by their long names. They share
/// one heading, and each gets only its first sentence.
#[must_use]
pub fn shorten_help(command: Command, common: &[&str]) -> Command {
    command.mut_args(|option| {
        if option.get_long().is_some_and(|name| !common.contains(&name)) {
            return option.hide_short_help(true);
        }
        let option = option.help_heading(None);
        let help = option.get_help().map(ToString::to_string).unwrap_or_default();
        let Some((sentence, _)) = help.split_once(". ") else { return option };
        let long_help = option.get_long_help().cloned().unwrap_or_else(|| help.clone().into());
        option.help(sentence.to_owned()).long_help(long_help)
    })
}
