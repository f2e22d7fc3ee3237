//! Override files, `extends` and `include`.

use super::{app, load, load_files, variables};
use crate::compose::{Inputs, Service};

const ENV_FILES: [(&str, &str); 3] = [(".env", "SET=one"), ("a.env", "K=a"), ("b.env", "K=b")];

/// The lines of a service, the lines that override them, and lines with the same result.
const CASES: [[&str; 3]; 22] = [
    ["env_file: [a.env, b.env]", "env_file: a.env", "environment: [K=b]"],
    ["env_file: [a.env, b.env]", "env_file: [./a.env]", "environment: [K=a]"],
    ["env_file: [a.env, b.env, a.env]", "", "environment: [K=b]"],
    ["dns_search: a", "dns_search: [b, a]", "dns_search: [a, b]"],
    ["dns_search: [a]", "dns_search: b", "dns_search: [a, b]"],
    ["group_add: [a, b]", "group_add: [c, a]", "group_add: [a, b, c]"],
    ["extra_hosts: ['h:1.1.1.1']", "extra_hosts: {h: '[::1]'}", "extra_hosts: ['h=1.1.1.1,::1']"],
    ["extra_hosts: {h: 1.1.1.1}", "extra_hosts: [h=1.1.1.1]", "extra_hosts: [h=1.1.1.1]"],
    ["environment: [A=1, SET=2]", "environment: {A: , SET: }", "environment: [A, SET=one]"],
    ["environment: {A: 1, B: 2}", "environment: {A: !reset null}", "environment: [B=2]"],
    ["environment: [A=1]", "environment: !override [B=2]", "environment: [B=2]"],
    ["user: a", "user:", "user: a"],
    ["command: a", "command:", ""],
    ["command: [a, b]", "command: [c]", "command: c"],
    ["cap_add: [A]", "cap_add: [!reset B, C]", "cap_add: [A, C]"],
    [
        "healthcheck: {test: [CMD, a], retries: 2}",
        "healthcheck: {test: [CMD, b]}",
        "healthcheck: {test: [CMD, b], retries: 2}",
    ],
    ["ulimits: {nofile: {soft: 1, hard: 2}}", "ulimits: {nofile: 3}", "ulimits: {nofile: 3}"],
    ["build: ./sub", "build: {args: {SET: , NO: }}", "build: {context: sub, args: [SET=one]}"],
    ["tmpfs: '/t:size=1m'", "tmpfs: ['/t:size=2m']", "tmpfs: '/t:size=2m'"],
    ["volumes: ['/a:/x', '/b:/y']", "volumes: ['/c:/x:ro,rw']", "volumes: ['/c:/x', '/b:/y']"],
    ["user: a", "<<: {user: b}\n    user: !reset null", "user: b"],
    ["user: a", "<<: {user: !reset null}\n    user: !reset null", ""],
];

fn load_with(files: &[(&str, &str)]) -> Service {
    load_files(&[&ENV_FILES, files].concat()).unwrap()
}

#[test]
fn override_and_extends_and_include_follow_the_same_rules() {
    let describe = |service| format!("{:?}", Service { inputs: Inputs::default(), ..service });
    for [base, overlay, merged] in CASES {
        let expected = describe(load_with(&[("compose.yaml", &app(merged))]));
        let extends = app(&format!("extends: {{file: base.yaml, service: app}}\n    {overlay}"));
        let (base, overlay) = (app(base), app(overlay));
        for files in [
            [("compose.yaml", &*base), ("compose.override.yaml", &overlay)],
            [("compose.yaml", &extends), ("base.yaml", &base)],
            [("compose.yaml", &format!("include: [base.yaml]\n{overlay}")), ("base.yaml", &base)],
        ] {
            assert_eq!(describe(load_with(&files)), expected, "{files:?}");
        }
    }
}

#[test]
fn tag_applies_to_both_the_extended_service_and_the_earlier_file() {
    let overlay =
        app("extends: base\n    cap_add: !override [C]\n  base: {image: x, cap_add: [B]}");
    let service =
        load_with(&[("compose.yaml", &app("cap_add: [A]")), ("compose.override.yaml", &overlay)]);
    assert_eq!(service.added_capabilities, ["C"]);
}

#[test]
fn short_dependency_is_required_again() {
    let base = app("depends_on: {db: {condition: service_started, required: false}}");
    let files = [("compose.yaml", base), ("compose.override.yaml", app("depends_on: [db]"))];
    assert_eq!(load_files(&files).unwrap_err().message, "there is no service `db`");
}

#[test]
fn service_extends_an_included_one_and_the_first_include_wins() {
    let service = load_with(&[
        ("compose.yaml", &format!("include: [sub/a.yaml, b.yaml]\n{}", app("extends: base"))),
        ("sub/a.yaml", "services: {base: {image: x, user: a, environment: [INNER]}}"),
        ("sub/.env", "INNER=1"),
        ("b.yaml", "services: {base: {image: x, user: b, environment: [B=2]}}"),
    ]);
    assert_eq!((service.user.as_deref(), &*variables(&service)), (Some("a"), "B=2 INNER=1"));
    assert_eq!(service.inputs.variables, [("INNER".to_owned(), "1".to_owned())].into());
}

#[test]
fn default_context_of_a_build_is_the_directory_of_its_project() {
    let context = |compose: &str| {
        let files = [("compose.yaml", compose), ("sub/a.yaml", &app("build: {target: t}"))];
        load_with(&files).build.unwrap().context.display().to_string()
    };
    assert_eq!(context(&app("extends: {file: sub/a.yaml, service: app}")), "");
    assert_eq!(context("include: [sub/a.yaml]"), "sub");
}

#[test]
fn override_file_that_ends_in_yml_is_preferred() {
    let service = load_with(&[
        ("compose.yaml", &app("")),
        ("compose.override.yaml", &app("user: yaml")),
        ("compose.override.yml", &app("user: yml")),
    ]);
    assert_eq!(service.user.unwrap(), "yml");
}

/// Compose 5.5 gets both of these wrong, and its library has since been fixed.
#[test]
fn last_word_on_a_variable_counts() {
    let bases = "\n  a: {image: x, environment: [A=1]}\n  b: {extends: a, environment: [A=2]}";
    let own =
        |lines: &str| variables(&load(&format!("extends: b\n    {lines}{bases}"), "").unwrap());
    assert_eq!(own("environment: [A=1]"), "A=1");
    assert_eq!(own("environment: {A: !reset null}"), "");
}

#[test]
fn network_that_is_not_external_belongs_to_the_project() {
    for (external, name) in [("true", "n"), ("false", "shop_n"), ("{name: other}", "other")] {
        let lines = format!("networks: [n]\nnetworks: {{n: {{external: {external}}}}}");
        assert_eq!(load(&lines, "").unwrap().networks["n"].network, name);
    }
}
