//! The page of `protosim --help`: the commands by their purpose, and some examples.
//!
//! Clap has headings for options, but not for subcommands.

use clap::Command;

/// Each heading, with its commands. Any command that is missing here is listed under [`OTHERS`].
const GROUPS: [(&str, &[&str]); 4] = [
    ("Test a command, without any setup", &["test", "crash"]),
    ("Test a system that protosim.toml describes", &["init", "doctor", "sweep"]),
    ("Work on a failure", &["run", "shrink", "scenario"]),
    ("Search in other ways", &["explore", "mutate", "maelstrom", "check"]),
];

const OTHERS: &str = "Other commands";

const EXAMPLES: &str = "\
Examples:
  protosim test -- pytest                     Find flaky tests and their causes
  protosim crash -- sed -i s/a/b/ settings    See what a crash or a full disk leaves behind
  protosim init jobs && protosim sweep        Find a double charge in a sample shop
  protosim replay latest                      Run the latest failure again

`protosim COMMAND --help` lists the options of a command.";

/// Gives the `root` command its help page.
pub(crate) fn group_commands(root: Command) -> Command {
    let styles = root.get_styles();
    let [header, literal] = [styles.get_header(), styles.get_literal()];
    let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
    let is_grouped = |name: &&str| GROUPS.iter().any(|(_, names)| names.contains(name));
    let others = Vec::from_iter(visible.map(Command::get_name).filter(|name| !is_grouped(name)));

    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS.into_iter().chain([(OTHERS, &others[..])]) {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for name in names {
            let command = root.find_subcommand(name).expect("each group names existing commands");
            let about = command.get_about().unwrap_or_default();
            let alias = command.get_visible_aliases().map(|alias| format!(" [alias: {alias}]"));
            let alias: String = alias.collect();
            template += &format!("  {literal}{name:<11}{literal:#}  {about}{alias}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    root.help_template(template).after_help(EXAMPLES)
}
