//! Tests that use the same thing run side by side, if their own runner would overlap them.

use crate::support::{Output, Project, exit};

fn search(project: &Project, command: &str) -> Output {
    let options = "--jobs 1 --shrink-limit 5m --max-failures 1 --seeds 0..100";
    project.run(&format!("test {options} -- {command}"))
}

#[test]
fn tests_of_rust_clash_over_a_variable_unless_they_have_one_thread() {
    let project = Project::empty("project");
    project.write("Cargo.toml", "package = { name = 'a', edition = '2021' }\n[workspace]");
    project.write(
        "src/lib.rs",
        r#"fn check(value: &str) {
            std::env::set_var("FOLDER", value);
            assert_eq!(std::env::var("FOLDER").unwrap(), value);
        }
        #[test] fn first() { check("a") }
        #[test] fn second() { check("b") }"#,
    );
    let options = "--jobs 1 --shrink-limit 0s --max-failures 1";
    project.run(&format!("test {options} --seeds 0..100 -- cargo test --offline --lib")).has(
        exit::SAFETY,
        &["in parallel    1 of 1 pair", "in parallel with", "which also uses the variable FOLDER"],
    );
    project
        .run(&format!(
            "test {options} --seeds 0..2 -- cargo test --offline --lib -- --test-threads 1"
        ))
        .exits(exit::OK)
        .lacks("in parallel");
}

#[test_kind::needs(node)]
fn files_of_node_clash_over_a_file() {
    let project = Project::empty("project");
    for name in ["a", "b"] {
        let source = format!(
            "const fs = require('node:fs');
            require('node:test')('saves', async () => {{
                fs.writeFileSync('notes', '{name}');
                await new Promise((done) => setTimeout(done, 20));
                require('node:assert').equal(fs.readFileSync('notes', 'utf8'), '{name}');
            }});"
        );
        project.write(&format!("{name}.test.js"), source);
    }
    search(&project, "node --test").has(exit::SAFETY, &["in parallel with", "/notes"]);
}

#[test_kind::needs(go)]
fn parallel_tests_of_go_clash_over_a_variable_of_their_package() {
    let project = Project::empty("project");
    project.write("go.mod", "module example.com/a\ngo 1.18");
    let source = r#"package a
        import ("testing"; "time")
        var level int
        func check(t *testing.T, own int) {
            level = own
            time.Sleep(time.Millisecond)
            if level != own { t.Fatal("another level") }
        }
        func TestSerial(t *testing.T) { check(t, 1) }
        func TestLow(t *testing.T) { t.Parallel(); check(t, 2) }
        func TestHigh(t *testing.T) { t.Parallel(); check(t, 3) }"#;
    project.write("a_test.go", source);
    search(&project, "go test")
        .has(exit::SAFETY, &["1 of 1 pair", "which also uses the static example.com/a.level"]);
    project.run("test --seeds 0..2 -- go test -parallel 1").exits(exit::OK).lacks("in parallel");
}

#[test_kind::needs(java, junit5)]
fn classes_of_junit_clash_over_a_file_unless_they_lock_it_or_take_turns() {
    let jar = "/usr/share/java/junit-platform-console-standalone.jar";
    let search = |parent: &str, is_parallel: bool, seeds: u32| {
        let project = Project::empty("project");
        let class = |name| {
            format!(
                r#"class {name} {parent} {{
                    @org.junit.jupiter.api.Test void saves() throws Exception {{
                        Files.writeString(Path.of("notes"), "{name}");
                        Thread.sleep(20);
                        assert Files.readString(Path.of("notes")).equals("{name}");
                    }}
                }}"#
            )
        };
        let locked = r#"@org.junit.jupiter.api.parallel.ResourceLock("notes") interface Locked {}"#;
        let source = format!("import java.nio.file.*; {locked} {} {}", class("A"), class("B"));
        project.write("A.java", source);
        project.write(
            "junit-platform.properties",
            "junit.jupiter.execution.parallel.mode.default = concurrent",
        );
        project.shell(&format!("javac -cp {jar} A.java")).exits(exit::OK);
        let setting = format!("--config junit.jupiter.execution.parallel.enabled={is_parallel}");
        let options = format!("--jobs 1 --shrink-limit 5m --max-failures 1 --seeds 0..{seeds}");
        project.run(&format!("test {options} -- java -ea -jar {jar} -cp . -c A -c B {setting}"))
    };
    search("", true, 100).has(exit::SAFETY, &["in parallel with", "/notes"]);
    search("", false, 2).exits(exit::OK).lacks("in parallel");
    search("implements Locked", true, 2).exits(exit::OK).lacks("in parallel");
}
