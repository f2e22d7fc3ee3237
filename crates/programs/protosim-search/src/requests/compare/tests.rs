use serde_json::json;

use super::*;

/// One table with a generated key.
fn state(rows: &[Value]) -> State {
    let mut rows: Vec<_> = rows.iter().map(Value::to_string).collect();
    rows.sort();
    let key = vec!["id".to_owned()];
    let table = Table { rows, generated: key.clone(), key, ..Table::default() };
    State { tables: [("t".to_owned(), table)].into() }
}

/// Whether the new rows 2 and 3 are alike with these values in a column.
fn are_alike(column: &str, one: impl Into<Value>, other: impl Into<Value>) -> bool {
    let old = json!({"id": 1, "owner": "0f3a9c1e77b2"});
    let before = state(std::slice::from_ref(&old));
    let found = state(&[old.clone(), json!({"id": 2, column: one.into()})]);
    let expected = state(&[old, json!({"id": 3, column: other.into()})]);
    let request =
        r#"{"due": "2031-05-01T10:00:00Z", "seen": "2024-01-01T00:00:07.100Z"}"#.to_owned();
    Comparer::new(&before, request, 1_704_067_200).difference(&found, &expected).is_empty()
}

#[test]
fn times_new_ids_and_fresh_tokens_are_noise() {
    assert!(are_alike("at", "2024-01-01 00:00:01.5+00", "2024-01-01 00:00:02+00"));
    assert!(are_alike("at", 1_704_067_201_000_u64, 1_704_067_202_345_u64));
    assert!(are_alike("at", "2024-01-01 00:00:07.250+00", "2024-01-01 00:00:07.300+00"));
    assert!(are_alike("parent_id", 2, 3));
    assert!(are_alike("nodeid", 2, 3) && are_alike("_jobid", "2", "3"));
    assert!(are_alike("hash", "$2b$12$XBt/57Ucb.T7LUK", "$2b$12$t.OegH2NxiT7.jp"));
    assert!(are_alike("code", "a7c19e0b", "71902264"));
    assert!(are_alike("url", "/issues/2#top", "/issues/3#top"));
    assert!(are_alike("secret", "key 9b1deb4d-3b7d", "key 1b9d6bcd-bbfd"));
}

#[test]
fn values_that_only_resemble_noise_are_compared() {
    assert!(!are_alike("deleted_at", Value::Null, "2024-01-01 00:00:02"));
    assert!(!are_alike("due", "2031-05-01 10:00:00+00", "2024-01-01 00:00:02+00"));
    assert!(!are_alike("used_bytes", 1 << 30, (1 << 30) + 5));
    assert!(!are_alike("paid", 2, 3) && !are_alike("highestbid", 2, 3));
    assert!(!are_alike("parent_id", 1, 3));
    assert!(!are_alike("owner", "0f3a9c1e77b2", "1b9d6bcd4a5e"));
    assert!(!are_alike("number", "invoice-0017", "invoice-0018"));
}

#[test]
fn learned_noise_hides_only_its_field_of_a_json_column() {
    let with = |pin, title| state(&[json!({"id": 1, "data": {"pin": pin, "title": title}})]);
    let before = state(&[]);
    let mut comparer = Comparer::new(&before, String::new(), 0);
    assert!(!comparer.difference(&with(17, "a"), &with(42, "a")).is_empty());
    comparer.learn(&with(99, "a"), &with(42, "a"));
    assert!(comparer.difference(&with(17, "a"), &with(42, "a")).is_empty());
    assert!(!comparer.difference(&with(17, "b"), &with(42, "a")).is_empty());
}
