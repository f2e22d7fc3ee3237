//! Guesses from a single run that its failure is only a margin. The guess decides what happens if there
//! is no time for the experiments that would prove it.

use protosim_cluster::suite::TestResults;
use protosim_engine::engine::Span;
use protosim_engine::run::Finding;

use super::Symptom;

/// A margin needs a longer pause than this. A deadline that it has broken fails the test within the
/// second time.
pub(super) const PAUSE_MIN: Span = Span::from_ms(10);
const AFTERMATH_MAX: Span = Span::from_ms(50);

/// Whether a `test` has failed one of its own checks right after a long `pause`. Its `finding` is
/// missing if a later test has crashed or hung.
pub(crate) fn is_probable_margin(
    test: &str,
    finding: Option<&Finding>,
    pause: Span,
    results: &TestResults,
) -> bool {
    let aftermath = results.timeline.failed_after.get(test);
    finding.is_none_or(|finding| Symptom::of(finding) == Symptom::FailedCheck)
        && pause > PAUSE_MIN
        && aftermath.is_some_and(|aftermath| *aftermath <= AFTERMATH_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_long_after_its_pause_is_no_probable_margin() {
        let is_probable = |pause_ms, aftermath_ms| {
            let mut results = TestResults::default();
            results.timeline.failed_after.insert("a".to_owned(), Span::from_ms(aftermath_ms));
            is_probable_margin("a", None, Span::from_ms(pause_ms), &results)
        };
        assert!(is_probable(100, 0));
        assert!(!is_probable(100, 1_000) && !is_probable(1, 0));
    }
}
