//! The released commands, options and values are still understood.
//!
//! A line is parsed and not carried out, because most need a user's project. The job `guides` runs
//! those that do not.

use std::fs;

use crate::support::{Project, code_blocks, files_below, released};

const EXECUTABLES: [&str; 3] = ["protosim", "vsr-sim", "linearizability"];

/// The words with which the shell ends a command, and those after which all words are arguments.
const LAST_WORDS: [&str; 4] = ["|", ">", "--", "--exec"];

/// The call of one of our executables in a line of the shell, up to the first of `LAST_WORDS`.
fn our_call(line: &str) -> Option<Vec<String>> {
    let line = line.replace("--release ", "").replace("cargo run -p vsr-sim --", "vsr-sim");
    let words = shlex::split(&line)?;
    let is_ours = EXECUTABLES.contains(&words.first()?.as_str());
    is_ours.then(|| words.into_iter().take_while(|word| !LAST_WORDS.contains(&&**word)).collect())
}

/// Returns the error of each line that is refused. The parser checks all words before `--help`.
fn errors(calls: impl IntoIterator<Item = Vec<String>>) -> Vec<String> {
    let project = Project::empty();
    // The parser of `--service` checks that such a file exists.
    fs::write(project.path().join("compose.yaml"), "").unwrap();

    let mut errors = Vec::new();
    for mut words in calls {
        words.push("--help".to_owned());
        let done = project.run_words(&words);
        if done.code != 0 {
            errors.push(format!("{}: {}", words.join(" "), done.said));
        }
    }
    errors
}

#[test]
fn every_option_of_the_reference_is_accepted() {
    let options = fs::read_to_string(released("options.txt")).unwrap();
    let errors = errors(options.lines().map(|line| our_call(line).unwrap()));
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn every_command_line_of_the_guides_is_accepted() {
    let mut calls = Vec::new();
    for (_, block) in code_blocks("sh") {
        calls.extend(block.replace("\\\n", " ").lines().filter_map(our_call));
    }
    for page in files_below(&released("manual")) {
        let text = fs::read_to_string(page).unwrap();
        let cells = text.lines().filter_map(|row| row.strip_prefix("| `")?.strip_suffix("` |"));
        calls.extend(cells.filter_map(our_call));
    }
    assert!(calls.len() > 100, "only {} command lines were found", calls.len());

    let errors = errors(calls);
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn an_unknown_option_or_value_would_be_noticed() {
    let lines = ["protosim sweep --database", "protosim check --model tree", "vsr-sim --sed 1"];
    assert_eq!(errors(lines.map(|line| our_call(line).unwrap())).len(), lines.len());
}
