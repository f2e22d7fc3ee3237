//! Warns of images that would contain protosim's own results.
//!
//! Each command adds to `target`. A Dockerfile that copies it is never up to date, so its image is
//! built and unpacked again and again.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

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
            && copies_results(&context)
        {
            print_diagnostic(&format!(
                "warning: add `{}` to {}, or every command will rebuild the image",
                relative.join("target").display(),
                context.join(".dockerignore").display()
            ));
        }
    }
}

/// A guess that covers the usual `COPY . DIRECTORY`.
fn copies_results(context: &Path) -> bool {
    let read = |name| fs::read_to_string(context.join(name)).unwrap_or_default();
    let copies_all = |line: &str| {
        let mut words = line.split_whitespace().filter(|word| !word.starts_with("--"));
        matches!((words.next(), words.next()), (Some("ADD" | "COPY"), Some("." | "./")))
    };
    let ignores_them = |line: &str| line == "*" || line.contains("target");
    read("Dockerfile").lines().any(copies_all) && !read(".dockerignore").lines().any(ignores_them)
}
