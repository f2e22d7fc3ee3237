//! Today's JSON Schemas have every released key and value, and accept the released examples.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use crate::support::{Project, code_blocks, released};

fn schema(command: &str) -> Value {
    serde_json::from_str(&Project::copy_of("cluster").expect(command, 0).printed).unwrap()
}

/// Collects a line such as `/faults/mix` for each key of a schema, and a line such as
/// `/faults/mix = "application"` for each value that it lists. `*` is any index or name.
struct Names<'a> {
    root: &'a Value,
    /// The references that are being followed, so that a recursive type ends.
    references: Vec<&'a str>,
    lines: BTreeSet<String>,
}

impl<'a> Names<'a> {
    fn of(root: &'a Value) -> BTreeSet<String> {
        let mut names = Self { root, references: Vec::new(), lines: BTreeSet::new() };
        names.visit(root, "");
        names.lines
    }

    fn visit(&mut self, schema: &'a Value, path: &str) {
        let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();

        if let Some(reference) = schema["$ref"].as_str()
            && !self.references.contains(&reference)
        {
            self.references.push(reference);
            self.visit(self.root.pointer(reference.trim_start_matches('#')).unwrap(), path);
            self.references.pop();
        }
        for value in list("enum").chain(schema.get("const")) {
            self.lines.insert(format!("{path} = {value}"));
        }
        for member in ["anyOf", "oneOf", "allOf", "prefixItems"].into_iter().flat_map(list) {
            self.visit(member, path);
        }
        for keyword in ["items", "additionalProperties"] {
            if let Some(element) = schema.get(keyword) {
                self.visit(element, &format!("{path}/*"));
            }
        }
        for (key, value) in schema["properties"].as_object().into_iter().flatten() {
            let path = format!("{path}/{key}");
            self.visit(value, &path);
            self.lines.insert(path);
        }
    }
}

#[track_caller]
fn assert_has_all_names(command: &str, file: &str) {
    let today = Names::of(&schema(command));
    let promised = fs::read_to_string(released("schemas").join(file)).unwrap();
    let missing: Vec<&str> = promised.lines().filter(|line| !today.contains(*line)).collect();
    assert!(missing.is_empty(), "`{command}` has lost these: {missing:#?}");
}

#[test]
fn the_configuration_has_every_released_key() {
    assert_has_all_names("protosim schema", "config.txt");
}

#[test]
fn records_have_every_released_field() {
    assert_has_all_names("protosim schema records", "records.txt");
}

#[test]
fn scenarios_have_every_released_key() {
    assert_has_all_names("protosim schema scenario", "cluster-scenario.txt");
    assert_has_all_names("vsr-sim schema scenario", "vsr-scenario.txt");
}

/// Returns a function that gives the errors of a document, according to a command's schema.
fn validator(command: &str) -> impl Fn(&Value) -> Result<(), String> + use<> {
    let mut compiler = boon::Compiler::new();
    compiler.add_resource("schema.json", schema(command)).unwrap();
    let mut schemas = boon::Schemas::new();
    let index = compiler.compile("schema.json", &mut schemas).unwrap();
    move |document| schemas.validate(document, index).map_err(|error| format!("{error:#}"))
}

#[test]
fn the_configurations_of_the_guides_are_valid() {
    let validate = validator("protosim schema");
    let blocks = code_blocks("toml");
    assert!(blocks.len() > 20, "only {} blocks were found", blocks.len());

    for (page, block) in blocks {
        // Two blocks continue a table of the block before them, and one belongs in a Cargo.toml.
        let block = match block.split_whitespace().next().unwrap() {
            "mask" => format!("[workload.store]\npreset = 'redis'\n{block}"),
            "dump" => format!("[workload.suite]\ncommand = 'pytest'\n{block}"),
            "[profile.test.package]" => continue,
            _ => block,
        };
        let document: Value = toml::from_str(&block).unwrap();
        assert_eq!(validate(&document), Ok(()), "{page}:\n{block}");
    }
}

#[test]
fn stored_summaries_are_valid_records() {
    for (command, file) in [
        ("protosim schema records", "cluster/summary.json"),
        ("vsr-sim schema records", "vsr/summary.json"),
    ] {
        let summary = serde_json::from_slice(&fs::read(released(file)).unwrap()).unwrap();
        assert_eq!(validator(command)(&summary), Ok(()), "{file}");
    }
}
