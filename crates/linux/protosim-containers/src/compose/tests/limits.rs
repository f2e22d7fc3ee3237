//! Input at the limits works on the small stack of a test, and input past them is refused.

use super::{app, load, load_files, variables};

fn lines(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(|number| line(number) + "\n").collect()
}

/// Services in which `key` leads from `app` through `length` others.
fn chain(key: &str, length: usize) -> String {
    let link = |to| if key == "extends" { format!("s{to}") } else { format!("[s{to}]") };
    let others = lines(length - 1, |n| format!("  s{n}: {{image: x, {key}: {}}}", link(n + 1)));
    format!("{key}: {}\n{others}  s{}: {{image: x}}", link(0), length - 1)
}

fn nested(open: &str, close: &str, depth: usize) -> String {
    format!("x-a: {}a{}", open.repeat(depth), close.repeat(depth))
}

#[test]
fn input_at_the_limits_is_accepted() {
    for lines in [
        chain("extends", 64),
        chain("depends_on", 64),
        nested("{a: ", "}", 61),
        nested("${A:-", "}", 64),
        lines(999, |n| format!("\n  s{n}: {{image: x, profiles: [other]}}")),
    ] {
        load(&lines, "").unwrap();
    }

    let env_file = lines(5000, |n| format!("V{}=${{V{n}:-a}}", n + 1));
    assert_eq!(variables(&load("environment: [V5000]", &env_file).unwrap()), "V5000=a");

    let names = Vec::from_iter((0..64).map(|n| format!("{n}.yaml")));
    let mut files = vec![("compose.yaml", "include: [0.yaml]".to_owned())];
    files.extend(names.windows(2).map(|pair| (&*pair[0], format!("include: [{}]", pair[1]))));
    files.push((&names[63], app(&chain("extends", 64))));
    load_files(&files).unwrap();
}

#[test]
fn input_past_a_limit_is_refused() {
    let long = "x".repeat(200_000);
    let repeat = |item: &str, count| format!("[{}]", format!("{item}, ").repeat(count));
    let deep_aliases = lines(70, |n| format!("x-{n}: &a{} [*a{n}]", n + 1));
    let heirs = lines(999, |n| format!("  s{n}: {{extends: app}}"));
    let readers = lines(999, |n| format!("  s{n}: {{image: x, environment: {{LONG: }}}}"));
    for (lines, expected) in [
        (format!("user: {}", long.repeat(6)), "compose.yaml exceeds the limit of 1 MiB"),
        (nested("[", "", 20_000), "lists and mappings exceeds the limit of 64"),
        (format!("x-a: &a0 a\n{deep_aliases}"), "lists and mappings exceeds the limit of 64"),
        (format!("user: &a {long}\nx-a: {}", repeat("*a", 1000)), "aliases, the file exceeds"),
        (nested("${A:-", "}", 1000), "`${...}` exceeds the limit of 64"),
        (format!("user: {}", "$LONG".repeat(6)), "the value exceeds the limit of 1 MiB"),
        (format!("command: {}", repeat("$LONG", 100)), "the file exceeds the limit of 16 MiB"),
        (chain("extends", 65), "chain of more than 64"),
        ("extends: app".to_owned(), "`extends` is in a cycle"),
        ("\ninclude: [compose.yaml]".to_owned(), "`include` is in a cycle"),
        (format!("user: {long}\n{heirs}"), "the project exceeds the limit of 128 MiB"),
        (format!("\n{readers}"), "all services exceeds the limit of 128 MiB"),
        (chain("depends_on", 900), "dependencies exceeds the limit of 64"),
        ("\n--- {}".repeat(1000), "documents exceeds the limit of 1000"),
        (lines(1000, |n| format!("\n  s{n}:")), "services exceeds the limit of 1000"),
        (format!("volumes: {}", repeat("/a", 1001)), "mounts exceeds the limit of 1000"),
        (
            "expose: [1-65535, 2-65535, 3-65535, 4-65535, 5-65535]".to_owned(),
            "ports exceeds the limit",
        ),
        (
            format!("configs: {}\nconfigs: {{c: {{content: $LONG}}}}", repeat("c", 100)),
            "these files exceeds the limit of 16 MiB",
        ),
    ] {
        let message = load(&lines, &format!("LONG={long}")).unwrap_err().message;
        assert!(message.contains(expected), "{expected}: {message}");
    }
    let message = load("", &"A=x$A$A\n".repeat(22)).unwrap_err().message;
    assert!(message.ends_with(".env:21: with its variables, the value exceeds the limit of 1 MiB"));
}
