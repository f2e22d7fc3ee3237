//! Probes of processes.

use std::process::Command;

probes!(shell_runs_a_pipeline);

fn shell_runs_a_pipeline() {
    let script = "printf 'b\\na\\n' > file; sort < file | tr a-z A-Z; (exit 3); echo $?";
    println!("{}", Command::new("sh").args(["-c", script]).status().unwrap());
}
