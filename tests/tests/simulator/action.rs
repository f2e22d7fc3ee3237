//! Steps in scenario files.

use vsr_sim::scenario::{Action, parse};

fn read(action: &str) -> Result<Action, String> {
    let text = format!("{{\"format\":1,\"steps\":[{{\"at\":\"1ms\",\"do\":{action}}}]}}");
    parse(&text)
        .map(|mut scenario| scenario.steps.remove(0).action)
        .map_err(|error| error.to_string())
}

#[test]
fn actions_survive_a_file() {
    for text in [
        r#"{"crash":{"node":"r0"}}"#,
        r#"{"heal":{}}"#,
        r#"{"request":{"from":"c0","operation":"put k0 7"}}"#,
        r#"{"expect":{"nodes":"backup1","status":"normal","view":1,"commit":3}}"#,
    ] {
        let action = read(text).unwrap();
        assert_eq!(serde_json::to_string(&action).unwrap(), text);
        assert!(text.contains(action.name()));
    }
}

#[test]
fn unknown_actions_are_refused() {
    for (text, words) in [
        (r#"{"explode":{}}"#, "unknown variant `explode`, expected one of `crash`"),
        (r#"{"request":{"from":"c0"}}"#, "missing field `operation`"),
        (r#"{"request":{"from":"c0","operation":"get k0","twice":true}}"#, "unknown field `twice`"),
        (r#"{"crash":{"node":"r0","hard":true}}"#, "unknown field `hard`"),
        (r#"{"expect":{"status":"fine"}}"#, "unknown variant `fine`"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}
