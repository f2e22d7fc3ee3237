//! Replaying regressions.

use std::path::PathBuf;

use protosim_harness::search::regressions;

use vsr_sim::cluster::service::AnyService;
use vsr_sim::scenario::parse;

#[test]
fn reports_expected_and_actual_verdict() {
    let replay = |expect: &str| {
        let steps = r#"[{"at":"50ms","do":{"expect":{"nodes":"r0","view":1}}}]"#;
        let text = format!(r#"{{"format":1,"steps":{steps},"expect":{expect}}}"#);
        let scenario = parse(&text).unwrap();
        regressions::replay(
            &[(PathBuf::from("a.json"), scenario.untyped())],
            &vsr_sim::system(AnyService::default()),
            1,
            &|outcome| outcome,
        )
    };
    let regressions = replay(r#"{"verdict":"pass"}"#);
    assert_eq!(regressions.text(), "1 replayed, 1 not as expected");
    let unmet = &regressions.unmet[0];
    assert_eq!((unmet.path.as_str(), unmet.expected.as_str()), ("a.json", "pass"));
    assert_eq!(unmet.exit_code, 10);
    let (_, signature) = unmet.found.rsplit_once(' ').unwrap();
    assert_eq!(unmet.found, format!("fail expectation {signature}"));

    let met = format!(r#"{{"verdict":"fail","property":"expectation","signature":"{signature}"}}"#);
    assert_eq!(replay(&met).text(), "1 replayed, all as expected");
    let other = replay(r#"{"verdict":"fail","property":"agreement"}"#);
    assert_eq!(other.unmet[0].expected, "fail agreement");
}
