//! Files in other encodings, and the file of `--report`.

use super::{command, directory, run};
use std::fs;

const HISTORY: &str = "0\t:invoke\t:write\t1\r\n0\t:info\t:write\t1\r\n\
                       2\t:invoke\t:read\tnil\r\n2\t:ok\t:read\t1\r\n";

/// A text with a byte order mark, in UTF-8 and in both forms of UTF-16.
fn marked(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{text}");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
}

#[test]
fn a_byte_order_mark_gives_the_encoding() {
    for bytes in marked(HISTORY) {
        let (code, text, errors) = run("history.txt", &bytes, &["--initial", "absent"]);
        assert!(code == 0 && text.contains("2 operations"), "{text}{errors}");
    }
    let unmarked = &marked(HISTORY)[1][2..];
    let (code, _, errors) = run("history.txt", unmarked, &[]);
    assert_eq!(code, 2);
    assert!(errors.starts_with("error: history.txt: line 1 is not UTF-8 text"), "{errors}");
}

#[test]
fn the_log_of_a_test_is_decoded_too() {
    let stale = "0 :invoke :txn [[:w 1 1]]\n0 :ok :txn [[:w 1 1]]\n\
                 1 :invoke :txn [[:r 1 nil]]\n1 :ok :txn [[:r 1 nil]]";
    let log = "INFO Command line:\r\nlein run --consistency-models serializable\r\n".to_owned()
        + &"INFO é😀\r\n".repeat(3_000);
    let check = |log: &[u8]| {
        command(&[("store/txn/1/jepsen.log", log)]);
        run("store/txn/1/history.txt", stale.as_bytes(), &[])
    };
    for bytes in marked(&log) {
        let (code, text, errors) = check(&bytes);
        assert!(code == 0 && text.contains("PASS  serializable"), "{text}{errors}");
    }
    let (code, _, errors) = check(b"caf\xe9\n");
    assert!(code == 2 && errors.contains("jepsen.log: line 1 is not UTF-8 text"), "{errors}");
}

#[test]
fn a_report_replaces_only_a_report() {
    let (code, text, errors) = run("history.txt", HISTORY.as_bytes(), &["--report", "history.txt"]);
    assert_eq!((code, &*text), (2, ""));
    assert!(errors.contains("--report history.txt: it exists and is not a report"), "{errors}");
    assert_eq!(fs::read_to_string(directory().join("history.txt")).unwrap(), HISTORY);

    for name in ["first.txt", "second.txt"] {
        assert_eq!(run(name, HISTORY.as_bytes(), &["--report", "page.html"]).0, 0);
        let page = fs::read_to_string(directory().join("page.html")).unwrap();
        assert!(page.contains(&format!("<title>{name}</title>")));
    }
}
