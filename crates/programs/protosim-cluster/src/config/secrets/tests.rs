use protosim_engine::engine::Seed;

use super::*;

fn secrets(variables: &[(&str, &str)]) -> Secrets {
    let mut secrets = Secrets::default();
    for (variable, value) in variables {
        secrets.add(variable, value);
    }
    secrets
}

#[test]
fn redacted_names_are_distinct_and_expand_to_the_original() {
    let mut secrets = secrets(&[("TOKEN", "kqzvwxjhgfdsplmnbtr"), ("URL", "db://me:swordfish@db")]);
    secrets.add_credential("URL", "swordfish");
    for (name, redacted) in [
        ("login[kqzvwxjhgfdsplmnbtr]", "login[${TOKEN:0}]"),
        ("login[kqzvwxjhgfdsp]", "login[${TOKEN:0:13}]"),
        ("login[wxjhgfdsplmnbtr-swordfish]", "login[${TOKEN:4}-${URL:8:9}]"),
        ("expands ${TOKEN} and ${URL:-none} in ${", "expands ${TOKEN} and ${URL:-none} in ${"),
    ] {
        assert_eq!(secrets.redact_name(name), redacted);
        assert_eq!(secrets.expand_name(redacted), name);
    }
}

#[test]
fn escaped_secret_in_a_name_is_still_hidden() {
    let secrets = secrets(&[("KEY", r"back\slash")]);
    assert_eq!(secrets.redact_name(r"login[back\\slash]"), "login[${KEY}]");
}

#[test]
fn exempt_fragment_is_shown_but_the_rest_of_its_value_is_not() {
    let mut secrets = secrets(&[("TOKEN", "connection_pool_kqzvwx")]);
    secrets.exempt("test_connection_pool.py");
    let mut text = "test_connection_pool has connection_pool_kqzvwx".to_owned();
    secrets.redact(&mut text);
    assert_eq!(text, "test_connection_pool has ${TOKEN}");
}

fn password(value: &str) -> Secrets {
    let mut secrets = Secrets::default();
    secrets.add_credential("P", value);
    secrets
}

#[test]
fn password_is_hidden_as_each_language_prints_it() {
    let secrets = password("Kq7\"x\\Z'p é<&😀\t41!m");
    for printed in [
        // Python: `repr` of a string and of bytes, `ascii`, and `shlex.quote`.
        r#"Kq7"x\\Z\'p é<&😀\t41!m"#,
        r#"Kq7"x\\Z\'p \xc3\xa9<&\xf0\x9f\x98\x80\t41!m"#,
        r#"Kq7"x\\Z\'p \xe9<&\U0001f600\t41!m"#,
        "Kq7\"x\\Z'\"'\"'p é<&😀\t41!m",
        // JSON from Python and from Go.
        r#"Kq7\"x\\Z'p \u00e9<&\ud83d\ude00\t41!m"#,
        r#"Kq7\"x\\Z'p é\u003c\u0026😀\t41!m"#,
        // Rust's `escape_default`, and Bash's `printf %q`.
        r#"Kq7\"x\\Z\'p \u{e9}<&\u{1f600}\t41!m"#,
        r#"Kq7"x\\Z\'p \303\251<&\360\237\230\200\t41!m"#,
        // XML, and the query of a URL.
        r"Kq7&quot;x\Z&apos;p &#233;&lt;&amp;&#x1F600;&#9;41!m",
        "Kq7%22x%5CZ%27p+%C3%A9%3C%26%F0%9F%98%80%0941%21m",
        // A diff that highlights the characters that differ.
        "Kq7\"x\\Z'p \x1b[7mé<&\x1b[27m😀\t41!m",
    ] {
        assert_eq!(secrets.redacted(&format!("got '{printed}'.")), "got '${P}'.", "{printed}");
    }
}

/// Ways to escape a text, which can be applied to each other's results.
const ESCAPERS: [fn(&str) -> String; 9] = [
    |text| Value::from(text).to_string(),
    |text| format!("{text:?}"),
    |text| text.escape_default().to_string(),
    |text| text.as_bytes().escape_ascii().to_string(),
    |text| format!("'{}'", text.replace('\'', r"'\''")),
    |text| escape_symbols(text, |symbol| format!("&#{};", u32::from(symbol))),
    |text| text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;"),
    |text| {
        escape_symbols(text, |symbol| {
            Vec::from_iter(symbol.to_string().bytes().map(|byte| format!("%{byte:02X}"))).concat()
        })
    },
    |text| {
        escape_symbols(text, |symbol| {
            let mut units = [0; 2];
            let units = symbol.encode_utf16(&mut units).iter();
            Vec::from_iter(units.map(|unit| format!("\\u{unit:04x}"))).concat()
        })
    },
];

fn escape_symbols(text: &str, escape: fn(char) -> String) -> String {
    let spell = |each: char| if each.is_ascii_alphanumeric() { each.into() } else { escape(each) };
    text.chars().map(spell).collect()
}

#[test]
fn password_is_hidden_under_any_nesting_of_escapes() {
    let pieces = [
        "\\", "\"", "'", "%", "&", ";", "#", "+", " ", "\t", "<", "{", "}", "$", "é", "ж", "😀",
        "n", "x", "u", "4", "1", "amp", "%41",
    ];
    for seed in 0..2_000 {
        let stream = &mut Seed::new(seed).stream("test");
        let middle = Vec::from_iter((0..stream.within(1, 6)).map(|_| *stream.pick(&pieces)));
        let value = format!("Kq7{}Zp9", middle.concat());
        let mut printed = format!("got {value} here");
        for _ in 0..stream.below(4) {
            printed = stream.pick(&ESCAPERS)(&printed);
        }
        let redacted = password(&value).redacted(&printed).into_owned();
        let is_hidden = !redacted.contains("Kq7") && !redacted.contains("Zp9");
        assert!(is_hidden && redacted.contains("here"), "{value} in {printed} became {redacted}");
    }
}

#[test]
fn ends_of_a_shortened_password_are_hidden() {
    let secrets = password("Kq7\"x\\Zp4é1!m#Tr9$wY2(bN5)cV8*dL3");
    for (printed, redacted) in [
        (r#"'Kq7"x\\Zp4é1...N5)cV8*dL3'"#, "'${P}...${P}'"),
        (r#"b'Kq7"x\\Zp4\x...V8*dL3'"#, r"b'${P}\x...${P}'"),
        (r#"'Kq7"x\\Zp[18 chars]cV8*dL3'"#, "'${P}[18 chars]${P}'"),
        (r#""Kq7\"x\\Zp4"... 24 more characters"#, r#""${P}"... 24 more characters"#),
        ("Kq7\"x\\Zp…", "${P}…"),
        ("at m#Tr9$wY2(bN5 it differs", "at ${P} it differs"),
        (
            "Kq7xZp is a word, and this is not its end...",
            "Kq7xZp is a word, and this is not its end...",
        ),
    ] {
        assert_eq!(secrets.redacted(printed), redacted);
    }
}

#[test]
fn common_parts_of_a_value_that_is_no_credential_stay() {
    let secrets = secrets(&[("URL", "postgres://localhost:5432/shop"), ("JOB", "build-and-test")]);
    let text = r#"Starting postgres... "postgres://localhost:5432/other": build and test"#;
    assert_eq!(secrets.redacted(text), text);
}

#[test]
fn secret_in_binary_data_is_hidden_even_if_a_packet_splits_it() {
    let secrets = password("Kq7!x#Zp41$m%Tr9");
    assert_eq!(secrets.redacted_payload(b"\xff\0Kq7!x#Zp41$m%Tr9\0\xfe"), b"\xff\0${P}\0\xfe");
    assert_eq!(secrets.masked_payload(b"\xffAUTH Kq7!x#Zp"), b"\xffAUTH ********");
    assert_eq!(secrets.masked_payload(b"41$m%Tr9\r\n"), b"********\r\n");
}

#[test]
fn nothing_is_left_to_hide_once_all_values_are_exempt() {
    let mut secrets = password("postgres");
    secrets.exempt("postgres:16");
    assert!(secrets.is_empty());
}

#[test]
fn each_fragment_of_a_large_file_is_hidden() {
    let stream = &mut Seed::new(0).stream("test");
    let key = Vec::from_iter((0..2_000).map(|_| format!("{:08x}", stream.below(1 << 31)))).concat();
    let secrets = password(&key);
    for start in (0..key.len() - FRAGMENT).step_by(97) {
        assert_eq!(secrets.redacted(&format!("<{}>", &key[start..start + FRAGMENT])), "<${P}>");
    }
    assert_eq!(secrets.redacted(&key[..FRAGMENT - 1]), &key[..FRAGMENT - 1]);
}

#[test]
fn password_that_is_mostly_quotes_and_backslashes_is_hidden() {
    assert_eq!(password(r#"q"\'z\7"#).redacted(r#"got q\"\\\'z\\7."#), "got ${P}.");
}

#[test]
fn values_of_a_history_stay_distinct_or_equal() {
    let mut secrets = password("kqzvwxjhgfdsplmnbtr");
    secrets.add_credential("P", "of another service");
    let mut value = serde_json::json!([
        "kqzvwxjhgfdsplmnbtr",
        "of another service",
        "of+another+service",
        {"kqzvwxjhgfds": 1, "qzvwxjhgfdsp": "of another service"},
    ]);
    secrets.redact_json(&mut value);
    let redacted =
        serde_json::json!(["${P}", "${P#1}", "${P#2}", {"${P#3}": 1, "${P#4}": "${P#1}"}]);
    assert_eq!(value, redacted);
}
