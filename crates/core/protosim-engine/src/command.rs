//! Builds the command lines that reports print, so that a user can paste them to repeat a run.
//!
//! A system declares a fixed command, such as `cargo run --`. That alone could start another build
//! than the one that failed, so the Cargo profile and the example's name are inferred from the path
//! of the running executable.

use std::path::Path;

/// `command` with what else decides how the program behaves: its Cargo profile, and the values of
/// these environment variables.
#[expect(clippy::disallowed_methods, reason = "reports repeat the variables of a system")]
pub fn complete(command: &str, variables: &[&str]) -> String {
    let mut text = String::new();
    for name in variables {
        if let Ok(value) = std::env::var(name) {
            text += &format!("{name}={} ", argument(Path::new(&value)));
        }
    }
    let program = std::env::current_exe().ok();
    let command = with_example(command, program.as_deref());
    let profile = program.as_deref().and_then(profile_of);
    text + &with_profile(&command, profile.as_deref())
}

/// A path as one word of a shell command.
#[must_use]
pub fn argument(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-+:@%,=".contains(letter);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text;
    }
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// A command without the name of a program runs the main one of a package. This program may be one
/// of its examples.
fn with_example(command: &str, program: Option<&Path>) -> String {
    if command == "cargo run --"
        && let Some(program) = program
        && program.parent().is_some_and(|directory| directory.ends_with("examples"))
        && let Some(name) = program.file_name()
    {
        return format!("cargo run --example {} --", name.to_string_lossy());
    }
    command.to_owned()
}

/// `command` with the flag for this profile of Cargo instead of its own one.
fn with_profile(command: &str, profile: Option<&str>) -> String {
    let (Some(profile), Some(rest)) = (profile, command.strip_prefix("cargo run")) else {
        return command.to_owned();
    };
    let rest = rest.strip_prefix(" --release").unwrap_or(rest);
    if rest.contains("--release") || rest.contains("--profile") {
        return command.to_owned();
    }
    match profile {
        "debug" => format!("cargo run{rest}"),
        "release" => format!("cargo run --release{rest}"),
        name => format!("cargo run --profile {name}{rest}"),
    }
}

/// The directory of the profile, if the program is where Cargo has built it.
fn profile_of(program: &Path) -> Option<String> {
    let directory = program.parent()?;
    let is_inner = directory.ends_with("examples") || directory.ends_with("deps");
    let directory = if is_inner { directory.parent()? } else { directory };
    let name = directory.file_name()?.to_str()?;
    // Cargo keeps this file in each profile's directory. An installed program has none beside it.
    directory.join(".cargo-lock").exists().then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_repeats_the_profile() {
        let command = "cargo run -p protosim --example raft --";
        let optimized = "cargo run --release -p protosim --example raft --";
        assert_eq!(with_profile(command, Some("release")), optimized);
        assert_eq!(with_profile(optimized, Some("debug")), command);
        let quick = "cargo run --profile quick -p protosim --example raft --";
        assert_eq!(with_profile(optimized, Some("quick")), quick);
        assert_eq!(with_profile("vsr-sim", Some("release")), "vsr-sim");
        assert_eq!(with_profile(command, None), command);
    }

    #[test]
    fn a_command_names_the_example() {
        let short = "cargo run --";
        let long = "cargo run --example simulate --";
        let example = Path::new("target/debug/examples/simulate");
        assert_eq!(with_example(short, Some(example)), long);
        assert_eq!(with_example(long, Some(example)), long);
        assert_eq!(with_example(short, Some(Path::new("target/debug/simulate"))), short);
    }

    #[test]
    fn a_path_in_a_command_is_one_word() {
        for (path, word) in [
            ("target/vsr-sim/runs/a-1", "target/vsr-sim/runs/a-1"),
            ("my runs/a", "'my runs/a'"),
            ("it's", "'it'\\''s'"),
            ("", "''"),
        ] {
            assert_eq!(argument(Path::new(path)), word);
        }
        // A command that loses half of its path reproduces nothing.
    }
}
