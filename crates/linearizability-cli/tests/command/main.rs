//! The command as its users see it.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod directory;
mod evidence;
mod files;
mod formats;
mod inputs;
mod jepsen;
mod limits;
mod meanings;
mod readings;
mod results;
mod types;
mod workloads;

use flate2::Compression;
use flate2::write::GzEncoder;
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

/// The directory of this test, and of no other one.
fn directory() -> PathBuf {
    let test = std::thread::current().name().unwrap().replace("::", "-");
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(env!("CARGO_PKG_NAME")).join(test)
}

/// The command, in a directory that has these files. It gets their names.
fn command(files: &[(&str, &[u8])]) -> Command {
    let directory = directory();
    fs::create_dir_all(&directory).unwrap();
    for (name, content) in files {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_linearizability"));
    command.current_dir(directory).args(files.iter().map(|file| file.0));
    command
}

/// The exit code, stdout and stderr.
fn run(name: &str, content: &[u8], arguments: &[&str]) -> (i32, String, String) {
    let done = command(&[(name, content)]).args(arguments).output().unwrap();
    let [out, err] = [done.stdout, done.stderr].map(|text| String::from_utf8(text).unwrap());
    (done.status.code().unwrap(), out, err)
}

/// Checks the exit code, and that the output has these words.
#[track_caller]
fn expect(content: &str, arguments: &[&str], code: i32, words: &[&str]) {
    let (found, out, err) = run("history", content.as_bytes(), arguments);
    let text = out + &err;
    assert_eq!(found, code, "{content}\n{text}");
    for words in words {
        assert!(text.contains(words), "{words:?} is not in\n{text}");
    }
}

/// Operations in JSON, one after the other. Each one is its process and its other fields.
fn in_turn(operations: &[(u8, &str)]) -> String {
    let line = |(time, (process, fields)): (u64, &(u8, &str))| {
        let times = format!(r#""call":{},"return":{}"#, 10 * time, 10 * time + 5);
        format!("{{\"process\":{process},{times},{fields}}}\n")
    };
    (0..).zip(operations).map(line).collect()
}

/// Events in EDN, one operation after the other. Each operation is its process, its function and
/// its value, as in `0 write 3`. After an arrow follows the value of the return, or `?` if it timed
/// out.
fn events(operations: &[&str]) -> String {
    let lines = |operation: &&str| {
        let [process, function, values] = operation.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{operation} is no operation");
        };
        let (input, output) = values.split_once(" -> ").unwrap_or((values, values));
        let end = if output == "?" { ("info", input) } else { ("ok", output) };
        [("invoke", input), end].map(|(kind, value)| {
            format!("{{:process {process}, :type :{kind}, :f :{function}, :value {value}}}\n")
        })
    };
    operations.iter().flat_map(lines).collect()
}

/// The text of a history that is not linearizable.
fn failure(name: &str, content: &str) -> String {
    let (code, text, errors) = run(name, content.as_bytes(), &[]);
    assert_eq!(code, 11, "{text}{errors}");
    text
}

const STALE: &str = r#"{"process":0,"type":"invoke","f":"write","key":"a","value":10,"time":100}
{"process":0,"type":"ok","f":"write","key":"a","value":10,"time":220}
{"process":1,"type":"invoke","f":"write","key":"a","value":11,"time":250}
{"process":1,"type":"ok","f":"write","key":"a","value":11,"time":300}
{"process":2,"type":"invoke","f":"read","key":"a","time":310}
{"process":2,"type":"ok","f":"read","key":"a","value":10,"time":390}
"#;

fn zstd_frame(text: &str) -> Vec<u8> {
    ruzstd::encoding::compress_to_vec(text.as_bytes(), ruzstd::encoding::CompressionLevel::Fastest)
}

#[test]
fn truncated_second_frame_is_an_error() {
    let frame = zstd_frame(STALE);
    let content = [&frame[..], &frame[..frame.len() / 2]].concat();
    let (code, text, errors) = run("truncated.zst", &content, &[]);
    assert_eq!(code, 2, "{text}{errors}");
}

#[test]
fn compressed_files_are_read() {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    gzip.write_all(STALE.as_bytes()).unwrap();
    // The first frame alone is a linearizable history.
    let (writes, read) = STALE.split_at(STALE.find(r#"{"process":2"#).unwrap());
    let metadata = b"\x50\x2a\x4d\x18\x02\0\0\0hi".to_vec();
    for (name, content) in [
        ("plain", STALE.as_bytes().to_vec()),
        ("history.gz", gzip.finish().unwrap()),
        ("history.zst", zstd_frame(STALE)),
        ("appended.zst", [zstd_frame(writes), zstd_frame(read)].concat()),
        (
            "parallel.zst",
            [metadata.clone(), zstd_frame(writes), metadata, zstd_frame(read)].concat(),
        ),
    ] {
        let (code, text, errors) = run(name, &content, &[]);
        assert_eq!(code, 11, "{name}: {text}{errors}");
        assert!(text.contains("line 5 read 10, but line 3 had replaced it by 11"), "{text}");
    }
}

/// Each explanation names the operation that makes the read impossible.
#[test]
fn explanations_name_the_write() {
    // An overlapping read has seen the new value, and the old one is read later.
    let inversion = r#"{"process":0,"f":"put","key":"k","value":"a","call":1,"return":2}
{"process":0,"f":"put","key":"k","value":"b","call":3,"return":20}
{"process":1,"f":"get","key":"k","call":4,"return":6,"output":"b"}
{"process":2,"f":"get","key":"k","call":8,"return":9,"output":"a"}"#;
    let text = failure("inversion", inversion);
    let reason =
        "line 4 read a, but line 3 had already read b, and no operation wrote a since then";
    assert!(text.contains(reason), "{text}");

    let early = r#"{"process":1,"f":"put","key":"k","value":"a","call":1000,"return":1900}
{"process":1,"f":"put","key":"k","value":"b","call":5000,"return":5900}
{"process":2,"f":"get","key":"k","call":4100,"return":4700,"output":"b"}"#;
    let text = failure("early", early);
    assert!(text.contains("line 2 began to write it only at 5000"), "{text}");
    assert!(text.contains("two clocks"), "{text}");

    let failed = "{:process 0, :type :invoke, :f :write, :value 1} {:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :invoke, :f :write, :value 638}
{:process 1, :type :fail, :f :write, :value 638, :error :timeout}
{:process 0, :type :invoke, :f :read, :value nil} {:process 0, :type :ok, :f :read, :value 638}";
    let text = failure("failed", failed);
    let reason = "its only write is recorded as failed: write 638 in line 4 (timeout)";
    assert!(text.contains(reason), "{text}");

    let lost = r#"{"process":0,"f":"put","key":"k","value":"a","call":1,"return":2}
{"process":1,"f":"get","key":"k","call":4,"return":6,"output":null}"#;
    assert!(failure("lost", lost).contains("line 2 found no value, although"));

    // A later text repeats, which is no reason to say less.
    let replaced = r#"{"process":0,"f":"put","key":"k","value":"a;","call":1,"return":2}
{"process":0,"f":"append","key":"k","value":"b;","call":3,"return":4}
{"process":0,"f":"put","key":"k","value":"c;","call":5,"return":6}
{"process":1,"f":"get","key":"k","call":7,"return":8,"output":"a;b;"}
{"process":0,"f":"append","key":"k","value":"b;","call":9,"return":10}"#;
    let text = failure("replaced", replaced);
    assert!(text.contains(r#"line 4 read "a;b;", but line 3 had replaced it by "c;""#), "{text}");
}

#[test]
fn lost_elements_are_named() {
    let set = r#"{"process":0,"f":"add","value":1,"call":1,"return":2}
{"process":0,"f":"add","value":2,"call":3,"return":4}
{"process":0,"f":"add","value":3,"call":5,"return":6}
{"process":1,"f":"read","call":7,"return":8,"output":[1, 3, 3]}
{"process":1,"f":"read","call":9,"return":10,"output":[3, 7]}
{"process":1,"f":"read","call":11,"return":12,"output":[2, 3]}"#;
    let text = failure("set", set);
    for line in [
        "    lost: 1\n",
        "    missing in a read, and back later: 2\n",
        "    twice in a read: 3\n",
        "    read, but never added: 7\n",
    ] {
        assert!(text.contains(line), "{line}: {text}");
    }
}

#[test]
fn transactions_have_a_level_and_an_anomaly() {
    let skew = "{:process 0, :type :invoke, :f :txn, :value [[:r x nil] [:append y 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r y nil] [:append x 1]]}
{:process 0, :type :ok, :f :txn, :value [[:r x []] [:append y 1]]}
{:process 1, :type :ok, :f :txn, :value [[:r y []] [:append x 1]]}";
    let text = failure("skew", skew);
    for words in [
        "FAIL  not strict serializable  skew",
        "G2-item: write skew",
        "T1 must come before T2: T1 read x = [], and T2 appended 1 later",
        "It is     strong snapshot isolation\n  It is not repeatable read, serializable\n",
    ] {
        assert!(text.contains(words), "{words}: {text}");
    }
    let (code, text, _) = run("skew", skew.as_bytes(), &["--level", "snapshot-isolation"]);
    assert_eq!(code, 0, "{text}");
    let (code, text, _) = run("skew", skew.as_bytes(), &["--format", "json"]);
    let record: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!((code, &record["verdict"]), (11, &"not-strict-serializable".into()));
    assert_eq!(record["anomaly"]["name"], "G2-item");
}

#[test]
fn weaker_guarantees_of_registers_are_named() {
    let text = failure("stale", STALE);
    assert!(text.contains("  It is sequentially consistent\n"), "{text}");
    let back = r#"{"process":0,"f":"put","key":"k","value":"a","call":1,"return":2}
{"process":0,"f":"put","key":"k","value":"b","call":3,"return":4}
{"process":1,"f":"get","key":"k","call":5,"return":6,"output":"b"}
{"process":1,"f":"get","key":"k","call":7,"return":8,"output":"a"}"#;
    let text = failure("back", back);
    assert!(text.contains("  It is not sequentially consistent\n"), "{text}");
}

#[test]
fn a_history_in_which_nothing_completed_has_no_verdict() {
    let open =
        "{:process 0, :type :invoke, :f :write, :value 1} {:process 0, :type :info, :f :write}";
    let (code, text, _) = run("open", open.as_bytes(), &[]);
    assert_eq!(code, 20);
    assert!(text.contains("no operation completed"), "{text}");
}

#[test]
fn invalid_files_end_with_code_2() {
    for (content, words) in
        [("", "no operations"), ("0\t:invoke\t:save\t1", "--function save=write")]
    {
        let (code, text, errors) = run("invalid", content.as_bytes(), &[]);
        assert_eq!((code, text.as_str()), (2, ""));
        assert!(
            errors.starts_with("error: invalid: line 1: ") && errors.contains(words),
            "{errors}"
        );
    }
}

#[test]
fn reports_are_one_file() {
    let (code, _, errors) = run("history", STALE.as_bytes(), &["--report", "report.html"]);
    assert_eq!(code, 11, "{errors}");
    let page = fs::read_to_string(directory().join("report.html")).unwrap();
    assert!(page.len() < 50_000 && page.contains("<title>history</title>"));
}
