//! Programs that are built with sanitizers run, and each report fails the run.

#![cfg(target_arch = "x86_64")]

use crate::support::{CALM, Project, exit};

/// A C program whose argument selects a mistake. One thread still runs when the leak checker
/// starts.
const PROGRAM: &str = r"#include <pthread.h>
    #include <stdlib.h>
    #include <unistd.h>
    int counter, largest = 2147483647;
    void *count(void *unused) { counter++; char *own = malloc(1); pause(); return own; }
    int main(int argc, char **argv) {
        char mistake = argv[1][0], *block = malloc(1);
        pthread_t thread;
        pthread_create(&thread, 0, count, 0);
        usleep(1000);
        free(block);
        if (mistake == 'f') *block = 1;
        if (mistake == 'r') counter++;
        if (mistake == 'o') largest++;
        if (mistake == 'l') for (int i = 0; i < 9; i++) block = malloc(1);
        if (argc > 2) pause();
    }";

const SUITE: &str = "parameters.mistake = 'none'
    machines.idle.run = 'sleep 1000'
    workload.suite.command = './app {mistake}'";

const SERVER: &str = "parameters.mistake = 'none'
    machines.app.run = '{dir}/app {mistake} forever'
    workload.suite.command = 'sleep 5'";

/// Builds the program, which must pass without a mistake and repeat.
fn build(config: &str, compiler: &str, sanitizer: &str) -> Project {
    let project = Project::new(&format!("{compiler}-{sanitizer}"), config);
    project.write("app.c", PROGRAM);
    let compile = format!("{compiler} -g -pthread -fsanitize={sanitizer} app.c -o app");
    project.shell(&compile).exits(exit::OK);
    project.run(CALM).exits(exit::OK).lacks("not simulated");
    let hash = || project.run(&format!("{CALM} --format json")).trace_hash();
    assert_eq!(hash(), hash());
    project
}

fn assert_reports(project: &Project, mistake: &str, parts: &[&str]) {
    let output = project.run(&format!("{CALM} --set mistake={mistake}"));
    output.has(exit::SAFETY, &["no-sanitizer-report"]).has(exit::SAFETY, parts);
}

fn check_address_and_thread(compiler: &str) {
    let project = build(SUITE, compiler, "address");
    assert_reports(&project, "free", &["heap-use-after-free at app.c:12", "freed by", "SUMMARY"]);
    assert_reports(&project, "leak", &["memory leak at app.c:15", "SUMMARY"]);

    let project = build(SERVER, compiler, "thread");
    assert_reports(&project, "race", &["data race at app.c:13 and app.c:5", "Previous", "SUMMARY"]);
}

#[test_kind::slow]
fn sanitizers_of_gcc_start_and_fail_the_run() {
    check_address_and_thread("gcc");
}

#[test_kind::needs(clang, llvm)]
fn sanitizers_of_clang_start_and_fail_the_run() {
    check_address_and_thread("clang");
}

#[test]
fn undefined_behavior_fails_a_server_that_keeps_running() {
    let project = build(SERVER, "gcc", "address,undefined");
    assert_reports(&project, "overflow", &["undefined behavior at app.c:14", "integer overflow"]);
}

#[test_kind::needs(go)]
fn report_of_gos_race_detector_fails_a_server() {
    let project = Project::new("go-race", SERVER);
    let program = r#"package main
        import "time"
        func main() {
            hits := 0
            go func() { hits++ }()
            time.Sleep(time.Second)
            hits--
            time.Sleep(time.Hour)
        }"#;
    project.write("main.go", program);
    project.shell("go build -race -o app main.go").exits(exit::OK);
    assert_reports(&project, "race", &["data race at main.go:5 and main.go:7", "created at"]);
}

#[test]
fn lines_that_only_resemble_a_report_are_ignored() {
    let project =
        Project::new("lookalikes", &SUITE.replace("./app {mistake}", "cat log # {mistake}"));
    let log = "http: panic serving 10.0.0.2:4000: runtime error: index out of range
        12:00:01: runtime error: retrying
        ERROR: HtmlSanitizer: unknown tag
        ==7==WARNING: AddressSanitizer failed to allocate 0x100000000000 bytes";
    project.write("log", log);
    project.run_calm_with_logs().has(exit::OK, &["HtmlSanitizer"]);
}
