//! The syntax of scalars, commands, interpolation and environment files.

use super::{app, load, load_files, variables};
use crate::compose::{MountSource, Variables, command, expand};

#[test]
fn unquoted_values_are_printed_as_in_go() {
    for (written, seen) in [
        ("0.00001", "1e-05"),
        ("25000000.5", "2.50000005e+07"),
        ("123456789012345678901234", "1.2345678901234569e+23"),
        ("18446744073709551615", "18446744073709551615"),
        ("+9223372036854775808", "9.223372036854776e+18"),
        ("-9223372036854775808", "-9223372036854775808"),
        ("-9223372036854775809", "-9.223372036854776e+18"),
        ("12e45678", "12e45678"),
        ("-010", "-8"),
        ("089", "89"),
        ("0X1f", "31"),
        ("0o17", "15"),
        ("1_000", "1000"),
        (".5_0", "0.5"),
        ("._5", "._5"),
        ("-0", "-0"),
        ("2020-01-02", "2020-01-02 00:00:00 +0000 UTC"),
        ("1969-1-2", "1969-01-02 00:00:00 +0000 UTC"),
        ("2000-02-29", "2000-02-29 00:00:00 +0000 UTC"),
        ("1900-02-29", "1900-02-29"),
        ("2001-01-02 3:4:5.50", "2001-01-02 03:04:05.5 +0000 UTC"),
        ("2001-01-02T03:04:05+02:00", "2001-01-02 03:04:05 +0200 +0200"),
        ("2001-01-02t03:04:05.0Z", "2001-01-02 03:04:05 +0000 UTC"),
        ("2001-01-02T03:04:05", "2001-01-02T03:04:05"),
        ("2001-01-02 03:04:05Z", "2001-01-02 03:04:05Z"),
        ("!!str 1.10", "1.10"),
        ("!override 1.10", "1.10"),
        ("!!int '010'", "8"),
    ] {
        let service = load(&format!("environment:\n      V: {written}"), "").unwrap();
        assert_eq!(service.environment["V"].as_deref(), Some(seen));
    }
}

#[test]
fn mode_in_quotes_is_octal() {
    for (written, mode) in [("0440", 0o440), ("'440'", 0o440), ("'${N:-644}'", 0o644), ("256", 256)]
    {
        let lines =
            format!("configs: [{{source: c, mode: {written}}}]\nconfigs: {{c: {{content: x}}}}");
        let service = load(&lines, "").unwrap();
        let MountSource::Text(_, ownership) = service.mounts["/c"].source else { panic!() };
        assert_eq!(ownership.mode, Some(mode), "{written}");
    }
}

#[test]
fn commands_are_split_without_a_shell() {
    for (command, words) in [
        (r#"a "b\nc" d\te 'f\n' \g"#, &["a", "b\nc", "d\te", r"f\n", "g"][..]),
        ("echo $(date -u) x", &["echo", "$(date -u)", "x"]),
        (r#"a`b "c" \d; e`f"#, &[r#"a`b "c" \d; e`f"#]),
        (r#""$(a" "(b)" '`'"#, &["$(a", "(b)", "`"]),
        ("a '' e#f #g", &["a", "", "e#f", "#g"]),
        ("a 300>b", &["a"]),
        ("a +2>b", &["a", "+2"]),
        ("a 2 && b (", &["a", "2"]),
    ] {
        assert_eq!(command::split(command).unwrap(), words, "{command}");
    }
    for command in ["a (b)", "a b)", "a $(b $(c))", "a $(b", "a `b", "a 'b", "a \\"] {
        command::split(command).unwrap_err();
    }
}

#[test]
fn interpolation_finds_the_end_of_a_default() {
    let variables =
        Variables::from([("SET".into(), "one".into()), ("EMPTY".into(), String::new())]);
    for (text, expanded) in [
        ("${NO:-{}", "{"),
        ("${NO:-{}}", "{}"),
        ("${SET:-{}} a}", "one"),
        ("${NO:-a}b}", "ab}"),
        (r#"${SET:-{"a":1}}"#, "one"),
        ("${NO:-${NO2:-$${x}}}", "${x}"),
        ("${SET:+a}${EMPTY+b}${EMPTY:+c}${NO-$SET}${EMPTY-d}", "abone"),
        ("${SET:-${NO:?}} $ $1 $$SET", "one $ $1 $SET"),
    ] {
        assert_eq!(expand(text, &variables).unwrap(), expanded, "{text}");
    }
    for text in ["${", "${}", "${1}", "${SET", "${SET:}", "${SET a}", "${NO:-a\nb}", "${EMPTY:?}"] {
        expand(text, &variables).unwrap_err();
    }
}

/// The variables that a service gets from this file, if the project has `SET=one`.
fn env_file(format: &str, text: &str) -> Result<String, String> {
    let compose = app(&format!("env_file: [{{path: a.env, format: '{format}'}}]"));
    let service = load_files(&[("compose.yaml", &*compose), (".env", "SET=one"), ("a.env", text)]);
    service.map(|service| variables(&service)).map_err(|error| error.message)
}

#[test]
fn environment_files_define_variables() {
    for (format, text, expected) in [
        ("", "export\tA=tab\nexported=1\nexport=2", "A=tab export=2 exported=1"),
        ("", r#"A="\0101\a\b\f\v\x41\c\01\0400""#, "A=A\x07\x08\x0c\x0b\\x41\\c\\1\\400"),
        ("", r#"A="\\n \$SET $SET \' \"""#, r#"A=\n $SET one \' ""#),
        ("", r"A='a\\' B='\'\n' C='\\\''", r"A=a\\ B='\n C=\\'"),
        ("", "A=a\t#b\nB=a #b\nC= #c\nD=a\\nb", "A=a\t#b B=a C=#c D=a\\nb"),
        ("", "a.b-c[0] : 1\n1=2\né=3", "1=2 a.b-c[0]=1 é=3"),
        ("", "SET=two\nA=$SET\nB=$A", "A=one B=one SET=two"),
        ("", "SET\r\nNO\r\n\r\n  # c\r\nA='a' \r\nB=\r\n", "A=a B= SET=one"),
        // Compose 5.5 misreads a last name without a line break. Its library has since been fixed.
        ("", "SET", "SET=one"),
        ("raw", "A=\"$SET\" # c \r\n  # d\r\n\r\nSET\r\nNO", "A=\"$SET\" # c  SET=one"),
    ] {
        assert_eq!(env_file(format, text).unwrap(), expected, "{text:?}");
    }
}

/// Compose accepts a missing name and a lone carriage return, but misreads those lines.
#[test]
fn invalid_line_of_an_environment_file_is_an_error_without_its_value() {
    for (format, text, expected) in [
        ("", "A=1\n\nB C=s3cret", "a.env:3: the name of a variable cannot contain ' '"),
        ("", "A='1\n2'\n$B=s3cret", "a.env:3: the name of a variable cannot contain '$'"),
        ("", "A=1\n\u{feff}B=s3cret", "a.env:2: the name of a variable cannot contain '\\u{feff}'"),
        ("", "// s3cret", "a.env:1: the name of a variable cannot contain '/'"),
        ("", "A=1\n=s3cret", "a.env:2: the name of the variable is missing"),
        ("", "A=1\nB=\"s3cret\nC=2", "a.env:2: a quote is not closed"),
        ("", "A=1\rB=s3cret\r", "a.env:1: this line ends with a carriage return alone"),
        ("", "# c\rB=s3cret\r", "a.env:1: this line ends with a carriage return alone"),
        ("raw", "A=1\nexport B=s3cret", "a.env:2: the name of a variable cannot contain ' '"),
        ("raw", "=s3cret", "a.env:1: the name of the variable is missing"),
        ("json", "{}", "the only format is `raw`"),
    ] {
        let message = env_file(format, text).unwrap_err();
        assert!(message.ends_with(expected), "{text:?}: {message}");
    }
}

#[test]
fn address_of_an_extra_host_can_follow_a_space() {
    assert_eq!(load("extra_hosts: ['db: 10.0.0.1']", "").unwrap().hosts["db"], ["10.0.0.1"]);
}

#[test]
fn mistake_in_a_value_is_not_dropped() {
    for (lines, expected) in [
        ("environment: ['A =1']", "ends with a space"),
        ("extra_hosts: [db]", "expected an IP address"),
        ("extra_hosts: ['db=$NO']", "the variable NO is not set"),
        ("user: !!binary aGk=", "not supported"),
    ] {
        let message = load(lines, "").unwrap_err().message;
        assert!(message.contains(expected), "{lines}: {message}");
    }
}
