//! Tests of reading and checking fault plans.

use protosim_engine::engine::Span;
use protosim_engine::faults::*;

use crate::broadcast::BroadcastNode;

fn read(text: &str) -> Result<Plan, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

#[test]
fn plan_survives_serialisation() {
    let text = r#"{"steps":[
        {"on":{"moment":"sent","kind":"Value","node":"n0","nth":2},"do":{"crash":{"node":"subject"}},"for":"30ms","why":"between two sends"},
        {"after":"1us","do":{"hold":{"from":"all","to":"n0","kinds":["Acknowledge"]}},"until":{"moment":"booted"}},
        {"at":"2s","do":{"heal":{}}}
    ]}"#;
    let plan = read(text).unwrap();
    assert_eq!(plan.steps[0].lasts, StepDuration::For(Span::from_ms(30)));
    assert_eq!(plan.steps[1].gate, Gate::After(Span::from_us(1)));
    let compact: String = text.split_whitespace().collect();
    assert_eq!(serde_json::to_string(&plan).unwrap().replace(' ', ""), compact);
    plan.check::<BroadcastNode>(|word| word.is_built_in(5)).unwrap();
}

#[test]
fn malformed_plans_are_refused() {
    for (text, expected) in [
        (r#"{"steps":[{"do":{"heal":{}}}]}"#, "one of `at`, `after` and `settled`"),
        (
            r#"{"steps":[{"at":"1s","after":"1s","do":{"heal":{}}}]}"#,
            "one of `at`, `after` and `settled`",
        ),
        (r#"{"steps":[{"at":"1s","do":{"heal":{}},"whi":"x"}]}"#, "unknown field `whi`"),
        (
            r#"{"steps":[{"at":"1s","do":{"crash":{"node":"n0","hard":true}}}]}"#,
            "unknown field `hard`",
        ),
        (r#"{"steps":[{"at":"1 s","do":{"heal":{}}}]}"#, "invalid duration"),
        (r#"{"steps":[{"at":"1s","do":{"explode":{}}}]}"#, "unknown variant `explode`"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn unknown_names_are_refused() {
    let check = |text: &str| {
        read(text)
            .unwrap()
            .check::<BroadcastNode>(|word| word.is_built_in(5))
            .map_err(|(step, error)| format!("{step}: {error}"))
    };
    for (step, expected) in [
        (r#"{"on":{"moment":"sent","kind":"Vote"},"do":{"heal":{}}}"#, "0: unknown kind `Vote`"),
        (r#"{"on":{"moment":"event"},"do":{"heal":{}}}"#, "0: `Event` needs a `kind`"),
        (r#"{"on":{"moment":"booted","nth":0},"do":{"heal":{}}}"#, "0: `nth` starts at 1"),
        (
            r#"{"at":"0ns","do":{"pause":{"node":"primary"}}}"#,
            "0: `primary` does not match any nodes",
        ),
        (
            r#"{"on":{"moment":"delivered","kind":"Value"},"do":{"delay-packet":{}}}"#,
            "0: `delay-packet` needs `on` with a packet that is `sent`",
        ),
        (r#"{"at":"0ns","do":{"hang-disk":{"node":"n0","zone":"x"}}}"#, "0: unknown kind `x`"),
        (
            r#"{"at":"0ns","do":{"cut":{"from":"n4","to":"n5"}}}"#,
            "0: `n5` does not match any nodes",
        ),
        (
            r#"{"at":"0ns","do":{"hold":{"from":"n4","to":"n1","kinds":["x"]}}}"#,
            "0: unknown kind `x`",
        ),
    ] {
        assert_eq!(check(&format!("{{\"steps\":[{step}]}}")).unwrap_err(), expected);
    }
}
