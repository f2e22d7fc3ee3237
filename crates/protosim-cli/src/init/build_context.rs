//! Warns of images that would contain protosim's own results.
//!
//! Each command adds to `target`. A Dockerfile that copies it is never up to date, so its image is
//! built and unpacked again and again.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use ignore::gitignore::GitignoreBuilder;
use protosim_containers::compose::Project;
use protosim_harness::cli::print_diagnostic;

use super::draft::Draft;

pub(super) fn warn(draft: &Draft) {
    let (Ok(project), Ok(current)) = (Project::load(&draft.options()), fs::canonicalize("."))
    else {
        return;
    };
    let builds = project.services.into_iter().filter_map(|(_, service)| service.build);
    let contexts: BTreeSet<_> = builds.flat_map(|build| fs::canonicalize(build.context)).collect();
    for context in contexts {
        if let Ok(relative) = current.strip_prefix(&context)
            && copies(&context, &relative.join("target/protosim"))
        {
            print_diagnostic(&format!(
                "warning: add `{}` to {}, or every command will rebuild the image",
                relative.join("target").display(),
                context.join(".dockerignore").display()
            ));
        }
    }
}

/// Whether the usual `COPY . DIRECTORY` would copy this directory of the context.
fn copies(context: &Path, directory: &Path) -> bool {
    let read = |name| super::read_or_warn(context.join(name)).unwrap_or_default();
    let copies_all = |line: &str| {
        let mut words = line.split_whitespace().filter(|word| !word.starts_with("--"));
        matches!((words.next(), words.next()), (Some("ADD" | "COPY"), Some("." | "./")))
    };
    read("Dockerfile").lines().any(copies_all) && !is_ignored(&read(".dockerignore"), directory)
}

fn is_ignored(dockerignore: &str, directory: &Path) -> bool {
    let mut builder = GitignoreBuilder::new(".");
    for line in dockerignore.lines().filter(|line| !line.starts_with('#')).map(str::trim) {
        let (negation, pattern) = line.split_at(usize::from(line.starts_with('!')));
        let pattern = pattern.trim_start_matches("./").trim_matches('/');
        // Unlike Git, Docker matches each pattern from the root. An invalid one excludes nothing.
        if !pattern.is_empty() {
            builder.add_line(None, &format!("{negation}/{pattern}")).ok();
        }
    }
    builder
        .build()
        .is_ok_and(|rules| rules.matched_path_or_any_parents(directory, true).is_ignore())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_start_at_the_root_of_the_context() {
        for (dockerignore, directory, expected) in [
            ("target", "target/protosim", true),
            ("  ./target/ \r\n", "target/protosim", true),
            ("target/*", "target/protosim", true),
            ("*\n!src", "target/protosim", true),
            ("**/target", "tests/target/protosim", true),
            ("target", "tests/target/protosim", false),
            ("# target\n\ntarget.txt\nsrc/target", "target/protosim", false),
            ("*\n!target", "target/protosim", false),
        ] {
            assert_eq!(is_ignored(dockerignore, directory.as_ref()), expected, "{dockerignore}");
        }
    }
}
