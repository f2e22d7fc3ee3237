//! The failures that real containers can show, and whether one is that of the simulation.

use std::fmt;

use protosim_cluster::machine::output::cause_of_exit;
use protosim_cluster::machine::reason;
use protosim_engine::run::Finding;
use protosim_kernel::Signal;

/// Docker reports a death by a signal as this code plus the signal's number.
pub(crate) const SIGNALLED: u8 = 128;

/// The properties whose violations a real run can show.
pub(crate) const PROPERTIES: [&str; 6] =
    ["test", "suite-passes", "no-crash", "becomes-ready", "requests-answered", "no-forbidden-log"];

/// Each `cause` is the program's last error, without what differs from run to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Symptom {
    /// With the name of the test and its error, as in a signature.
    TestFails(String),
    SuiteFails {
        code: u8,
        cause: String,
        /// The suite's last line, in the same form as `cause`. The errors of earlier retries can
        /// displace that line from `cause`.
        last_words: String,
    },
    SuiteHangs,
    ComposeGivesUp,
    Exits {
        group: String,
        code: u8,
        cause: String,
    },
    NotReady {
        group: String,
    },
    ForbiddenLine {
        group: String,
        pattern: String,
    },
}

impl Symptom {
    /// The exit of a suite after these lines of output.
    pub(crate) fn of_suite(code: u8, lines: &[String]) -> Self {
        let last = lines.iter().rposition(|line| !line.trim().is_empty()).unwrap_or(0);
        let last_words = cause_of_exit(&lines[last..]);
        Self::SuiteFails { code, cause: cause_of_exit(lines), last_words }
    }

    pub(crate) fn shows(&self, Finding { property, place, .. }: &Finding) -> bool {
        match self {
            Self::TestFails(test) => *property == "test" && place == test,
            Self::SuiteFails { code, cause, last_words } => {
                let is_same = |cause: &String| is_same_exit(place, "client", *code, cause);
                *property == "suite-passes" && (is_same(cause) || is_same(last_words))
            }
            Self::ComposeGivesUp => false,
            Self::SuiteHangs => *property == "requests-answered",
            Self::Exits { group, code, cause } => {
                *property == "no-crash" && is_same_exit(place, group, *code, cause)
            }
            Self::NotReady { group } => {
                *property == "becomes-ready" && place.split(':').next() == Some(group)
            }
            Self::ForbiddenLine { group, pattern } => {
                *property == "no-forbidden-log"
                    && place.starts_with(&format!("`{pattern}` on {group}:"))
            }
        }
    }
}

/// `place` is like `worker.py on worker exits with code 1: CAUSE`.
fn is_same_exit(place: &str, group: &str, code: u8, cause: &str) -> bool {
    let (exit, simulated) = place.split_once(": ").unwrap_or((place, ""));
    if let Some(signal) = code.checked_sub(SIGNALLED)
        && exit.ends_with(&format!(" on {group} is killed by {}", Signal(signal)))
    {
        return true;
    }
    // The exact way in which a connection breaks depends on the timing.
    let is_same_cause = simulated.is_empty()
        || simulated == cause.trim_end_matches([':', ' '])
        || reason::is_of_network(simulated) && reason::is_of_network(cause);
    exit.ends_with(&format!(" on {group} exits with code {code}")) && is_same_cause
}

impl fmt::Display for Symptom {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::TestFails(test) => format!("a test fails, {test}"),
            Self::SuiteFails { code, cause, .. } => {
                format!("the suite exits with code {code}: {cause}")
            }
            Self::ComposeGivesUp => "Compose gives up waiting for a dependency".to_owned(),
            Self::SuiteHangs => "the suite does not finish".to_owned(),
            Self::Exits { group, code, cause } => {
                format!("{group} exits with code {code}: {cause}")
            }
            Self::NotReady { group } => format!("{group} does not become ready"),
            Self::ForbiddenLine { group, pattern } => {
                format!("{group} logs a line with `{pattern}`")
            }
        };
        formatter.write_str(text.trim_end_matches([':', ' ']))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_retries_do_not_hide_the_last_words_of_a_suite() {
        let finding = Finding {
            kind: protosim_engine::run::FindingKind::Safety,
            property: "suite-passes",
            test: None,
            place: "test.sh on client exits with code 1: the note is lost".to_owned(),
            message: String::new().into(),
            at: protosim_engine::engine::Time::ZERO,
        };
        let retry = "curl: (56) Recv failure: Connection reset by peer";
        let shows = |last: &str| Symptom::of_suite(1, &[retry.into(), last.into()]).shows(&finding);
        assert!(shows("the note is lost"));
        assert!(!shows("the note is wrong"));
    }

    #[test]
    fn exit_needs_the_same_service_code_and_cause() {
        let place = "app.py on web exits with code 1: KeyError: id";
        assert!(is_same_exit(place, "web", 1, "KeyError: id"));
        assert!(!is_same_exit(place, "worker", 1, "KeyError: id"));
        assert!(!is_same_exit(place, "web", 2, "KeyError: id"));
        assert!(!is_same_exit(place, "web", 1, "Connection refused"));
        assert!(is_same_exit("app on web is killed by SIGSEGV: main", "web", 139, ""));
    }
}
