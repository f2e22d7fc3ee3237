//! Prepares reports for snapshots. After an intended change of a report, run the tests with
//! `INSTA_UPDATE=always`, and review the difference.

/// Replaces what depends on the host or on the test runner: paths, line numbers and wall times.
pub(crate) fn redact(report: &str) -> String {
    report.lines().map(|line| redact_line(line) + "\n").collect()
}

fn redact_line(line: &str) -> String {
    let mut line = line.to_owned();
    if line.contains("Shrunk from") {
        replace_between(&mut line, " in ", ", ", "[TIME]");
    }
    replace_between(&mut line, "SCENARIO=", " cargo test", "[PATH]");
    // The arguments name the test only if it runs on a thread of its own.
    if let Some((before, _)) = line.split_once("cargo test") {
        line = format!("{before}cargo test [ARGUMENTS]");
    }
    if let Some((before, after)) = line.split_once(".rs:") {
        let after = after.trim_start_matches(|next: char| next.is_ascii_digit() || next == ':');
        line = format!("{before}.rs:[LINE]{after}");
    }
    line.replace('\\', "/")
}

fn replace_between(line: &mut String, start: &str, end: &str, replacement: &str) {
    if let Some((before, rest)) = line.split_once(start)
        && let Some((_, after)) = rest.split_once(end)
    {
        *line = format!("{before}{start}{replacement}{end}{after}");
    }
}
