//! Tests of descriptions, on a sample that has every kind of part.

use serde_json::{Value, json};

use super::*;

const SAMPLE: &str = include_str!("sample.json");

fn sample() -> Description {
    serde_json::from_str(SAMPLE).unwrap()
}

#[test]
fn each_kind_of_part_has_its_layout() {
    let expected = r"Two orders share a seat.

The test `book` fails.

A: curl \
     web

    <b>ERROR</b>

      no seat

Stack of web:

    book
    main

Blocked:

    thread 1
        waits

Growth
  faults  sockets
       8  many
  twin    few

Events
   1.500000s  db  ready
  12.000000s  (a kill)

    0.000001s .. 0.000002s  c0  read -> 7
    0.000003s .. never  c1  write 7

  A                                             | B
  SELECT number FROM seats WHERE owner IS       |
    NULL LIMIT 1                                |
  -- pauses                                     |
                                                | => 200

The data
  table   column  found    expected  row
  orders          present  absent    id=2
  mails           absent   present   id=3
  shows   sold    1        2         id=1
  and 2 more

seats/1
    before  taken
    after   free

Likely cause and fix (a guess, not tested)
  Lock the row.";
    assert_eq!(sample().to_string(), expected);
}

#[cfg(feature = "schema")]
#[test]
fn sample_has_all_kinds_and_all_fields() {
    let schema = schemars::schema_for!(Part).to_value();
    assert_eq!(sample().parts.len(), schema["oneOf"].as_array().unwrap().len());
    assert_eq!(json!(sample()), serde_json::from_str::<Value>(SAMPLE).unwrap());
}

#[test]
fn edit_reaches_every_string() {
    fn check(value: &Value) {
        match value {
            Value::String(text) => assert_eq!(text, "hidden"),
            Value::Array(items) => items.iter().for_each(check),
            Value::Object(fields) => {
                for (_, field) in
                    fields.iter().filter(|(name, _)| !["kind", "role"].contains(&name.as_str()))
                {
                    check(field);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let mut description = sample();
    description.edit_strings(|text| *text = "hidden".to_owned());
    check(&json!(description));
}

#[test]
fn headline_is_the_first_line_of_free_text() {
    for text in ["differ\n  left 1\n\n  right 2", "\ndiffer\n\n  left 1\n\n  right 2\n"] {
        let description = Description::new(text);
        assert_eq!(description.headline, "differ");
        assert_eq!(description.parts, [Part::preformatted("  left 1\n\n  right 2")]);
    }
}

#[test]
fn parts_without_content_are_left_out() {
    let mut description = Description::new("It exits.").with(Part::log("".lines()));
    description.extend([Part::Stack { title: "Stack:".to_owned(), frames: Vec::new() }]);
    assert_eq!(description.to_string(), "It exits.");
}

#[test]
fn long_word_stays_on_its_side() {
    let steps = vec![SideStep {
        side: 0,
        text: format!("SET {}", "é".repeat(200)),
        role: StepRole::Action,
    }];
    let text = Part::Steps { sides: ["A", "B"].map(str::to_owned), steps }.to_string();
    let borders = text.lines().map(|line| line.chars().position(|letter| letter == '|'));
    assert_eq!(Vec::from_iter(borders), [Some(48); 3], "{text}");
}
