//! Race conditions in Go, Python, Ruby, Java and .NET, whose runtimes stand between threads and the
//! user's code.

use std::ops::Range;

use crate::support::{Project, exit};

fn suite(name: &str, command: &str) -> Project {
    let config = format!(
        "parameters.mode = ''\nmachines.idle.run = 'sleep infinity'\n\
         workload.suite.command = '{command} {{mode}}'"
    );
    Project::new(name, &config)
}

fn sweep(mode: &str, seeds: u32) -> String {
    sweep_range(mode, 0..seeds)
}

fn sweep_range(mode: &str, seeds: Range<u32>) -> String {
    format!(
        "sweep --only-faults delay --jobs 1 --no-regressions --max-failures 1 \
         --set mode={mode} --seeds {seeds:?}"
    )
}

fn python() -> Project {
    let project = suite("python-seats", "python3 -S seats.py");
    project.write("seats.py", include_str!("runtimes/seats.py"));
    project
}

fn java() -> Project {
    let project = suite("java-seats", "java Seats");
    project.write("Seats.java", include_str!("runtimes/Seats.java"));
    project.shell("javac Seats.java").exits(exit::OK);
    project
}

#[test]
fn python_thread_loses_the_interpreter_lock_within_a_statement() {
    let project = python();
    // Delayed system calls can expose this race too, without a preemption in the statement. Which
    // seed fails in which way depends on the host, so the sweep resumes after such a failure.
    let mut first_seed = 0;
    loop {
        let output = project.run(&sweep_range("racy", first_seed..300));
        output.exits(exit::SAFETY);
        if output.text.contains("racy (") {
            output.has(exit::SAFETY, &["seats.py:13)"]);
            return;
        }
        let (_, rest) = output.text.split_once("found: seed ").unwrap();
        first_seed = rest.split(' ').next().unwrap().parse::<u32>().unwrap() + 1;
    }
}

#[test_kind::slow]
fn python_statement_that_is_atomic_on_linux_stays_atomic() {
    python().run(&sweep("atomic", 30)).exits(exit::OK);
}

#[test_kind::needs(go)]
fn goroutines_of_a_single_thread_run_in_every_order() {
    let project = suite("go-order", "GOMAXPROCS=1 ./order");
    project.write("order.go", include_str!("runtimes/order.go"));
    project.shell("GOCACHE=$PWD/target/go go build -ldflags='-s -w' order.go").exits(exit::OK);
    // Go itself runs them in the order `cab`.
    for order in ["abc", "acb", "bac", "cba"] {
        project.run(&format!("{} --shrink-limit 0s", sweep(order, 1000))).exits(exit::SAFETY);
    }
    let parts = ["    goroutine ", "is preempted in main.", "order.go:"];
    project.run(&sweep("bca", 1000)).has(exit::SAFETY, &parts);
    project.run(&sweep("none", 40)).exits(exit::OK);
}

#[test_kind::needs(java)]
#[cfg(target_arch = "x86_64")]
fn java_thread_is_preempted_between_two_atomic_operations() {
    let project = java();
    project
        .run(&sweep("racy", 300))
        .has(exit::SAFETY, &["Seats.racy (Seats.java:22)", "is preempted there"]);
    project.run("replay latest --exact --set mode=racy").has(exit::SAFETY, &["as recorded"]);
}

#[test_kind::needs(java)]
fn java_monitor_still_excludes_other_threads() {
    java().run(&sweep("locked", 14)).exits(exit::OK);
}

#[test_kind::needs(java)]
#[cfg(target_arch = "x86_64")]
fn java_thread_that_spins_waits_for_one_that_is_held() {
    let project = suite("java-gate", "java Gate");
    project.write("Gate.java", include_str!("runtimes/Gate.java"));
    project.shell("javac Gate.java").exits(exit::OK);
    project.run(&sweep("any", 21)).exits(exit::OK);
}

#[test_kind::needs(ruby)]
fn ruby_thread_yields_only_where_the_interpreter_checks_for_interrupts() {
    let project = suite("ruby-seats", "ruby --disable-gems seats.rb");
    project.write("seats.rb", include_str!("runtimes/seats.rb"));
    let parts = ["1 seat is booked", "is preempted in Ruby code (seats.rb:"];
    project.run(&sweep("method", 100)).has(exit::SAFETY, &parts);
    project.run("replay latest --exact --set mode=method").has(exit::SAFETY, &["as recorded"]);
    project.run(&format!("{} --shrink-limit 0s", sweep("two-locks", 100))).exits(exit::SAFETY);
    for mode in ["locked", "atomic"] {
        project.run(&sweep(mode, 30)).exits(exit::OK);
    }
}

#[test_kind::needs(dotnet)]
#[cfg(target_arch = "x86_64")]
fn dotnet_thread_is_preempted_in_compiled_code_but_not_within_atomic_operations() {
    let project = suite("dotnet-seats", "dotnet out/Seats.dll");
    project.write("Seats.cs", include_str!("runtimes/Seats.cs"));
    project.write("Seats.csproj", include_str!("runtimes/Seats.csproj"));
    let build = "DOTNET_CLI_HOME=$PWD/target DOTNET_CLI_TELEMETRY_OPTOUT=1 \
                 dotnet build --output out --disable-build-servers";
    project.shell(build).exits(exit::OK);
    project.run(&sweep("increment", 100)).has(exit::SAFETY, &["1 seat is booked"]);
    project.run("replay latest --exact --set mode=increment").has(exit::SAFETY, &["as recorded"]);
    project.run(&format!("{} --shrink-limit 0s", sweep("two-locks", 100))).exits(exit::SAFETY);
    for mode in ["locked", "atomic"] {
        project.run(&sweep(mode, 21)).exits(exit::OK);
    }
}
