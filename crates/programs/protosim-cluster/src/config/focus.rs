//! Parses the *focus*: the code at which most seeds aim their faults. The user names functions,
//! source lines, or the changes since a commit.

use std::path::Path;
use std::process::Command;

use protosim_diagnostic::Diagnostic;
use protosim_linux::Pattern;

const SINCE: &str = "since:";

/// Reads a word such as `wal.*`, `log.rs:10-20` or `since:main`. The latter stands for the lines of
/// compiled code that differ from the last common commit, in the repository of `directory`.
///
/// # Errors
///
/// If it is not a pattern, or Git does not know the commit.
pub fn patterns(word: &str, directory: &Path) -> Result<Vec<Pattern>, Diagnostic> {
    let Some(commit) = word.strip_prefix(SINCE) else {
        return Ok(vec![word.parse::<Pattern>().map_err(|error| error.to_string())?]);
    };
    let output = Command::new("git")
        .current_dir(directory)
        .args(["-c", "core.quotePath=false", "diff-index", "--patch", "--unified=1", "--no-prefix"])
        .args(["--merge-base", "--end-of-options", commit, "--"])
        .output()
        .map_err(|error| format!("`{word}` needs Git: {error}"))?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        let error = Diagnostic::new(format!("`{word}`: {}", reason.lines().next().unwrap_or("")));
        return Err(error.hint("name a commit or a branch. A shallow clone must fetch it first"));
    }
    Ok(changes(&String::from_utf8_lossy(&output.stdout)))
}

/// The new lines of each hunk. Its context stands in for lines that were deleted.
fn changes(diff: &str) -> Vec<Pattern> {
    let mut path = "";
    let mut patterns = Vec::new();
    for line in diff.lines() {
        if let Some(new_path) = line.strip_prefix("+++ ") {
            path = new_path.trim_end();
        } else if let Some(pattern @ Pattern::Source(..)) = hunk(path, line) {
            patterns.push(pattern);
        }
    }
    patterns
}

/// Reads a header such as `@@ -7,2 +7,3 @@`. `None` for other lines, and for a hunk without new
/// lines.
fn hunk(path: &str, line: &str) -> Option<Pattern> {
    let range = line.strip_prefix("@@ ")?.split(' ').find_map(|word| word.strip_prefix('+'))?;
    let (first, count) = range.split_once(',').unwrap_or((range, "1"));
    let first: u32 = first.parse().ok()?;
    let count: u32 = count.parse().ok()?;
    format!("{path}:{first}-{}", first + count.checked_sub(1)?).parse().ok()
}
