//! The options of programs replace only their own output, and read files as Windows saves them.

use crate::support::{Project, exit};

const CONFIG: &str = "machines.app.run = 'echo new >/data/f; echo ready; exec sleep inf'\n";
const RUN: &str = "run --seed 0 --profile calm";

fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn a_capture_replaces_only_an_earlier_capture() {
    let project = Project::new("captures", CONFIG);
    for option in ["--logs", "--strace", "--pcap"] {
        project
            .run(&format!("{RUN} {option} protosim.toml"))
            .has(exit::BAD_INPUT, &[option, "protosim.toml: it exists and is not an earlier"]);
    }
    project.shell("mkdir -p app/data && echo mine >app/data/f");
    project.run(&format!("{RUN} --files .")).has(exit::BAD_INPUT, &["./app exists"]);
    assert_eq!(project.read("app/data/f"), "mine\n");

    for _ in 0..2 {
        project.run(&format!("{RUN} --logs log --strace calls --pcap packets --files at")).exits(0);
    }
    assert_eq!(project.read("at/app/data/f"), "new\n");
}

#[test]
fn results_do_not_replace_those_of_another_tool() {
    let project = Project::new("results", CONFIG);
    project.write("lcov.info", "SF:main.c\nend_of_record\n");
    project.run("sweep --out . --coverage").has(exit::BAD_INPUT, &["lcov.info: it exists"]);

    project.write("junit.xml", r#"<testsuites name="pytest tests"/>"#);
    for command in ["crash --out . -- true", "test --out . -- true"] {
        project.run(command).has(exit::BAD_INPUT, &["junit.xml: it exists"]);
    }
}

#[test]
fn configuration_may_be_utf16() {
    let project = Project::new("utf16", CONFIG);
    let hash = || project.run(&format!("{RUN} --format json")).exits(exit::OK).trace_hash();
    let expected = hash();
    project.write("protosim.toml", utf16(CONFIG));
    assert_eq!(hash(), expected);

    project.write("protosim.toml", b"# \xc9mile");
    project.run(RUN).has(exit::BAD_INPUT, &["protosim.toml: line 1 is not UTF-8 text"]);
}

#[test]
fn init_reads_a_procfile_in_utf16() {
    let project = Project::empty("procfile");
    project.write("Procfile", utf16("worker: celery -A shop worker\n"));
    project.run("init").has(exit::OK, &["celery -A shop worker"]).lacks("\\r");
}
