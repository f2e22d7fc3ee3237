//! The end-to-end tests: one module for each subject.

mod bad_input;
mod campaign;
mod canary;
#[cfg(feature = "programs")]
mod check;
mod command;
mod drawn;
mod explore;
mod guide;
mod regressions;
mod replay;
mod report;
mod scenarios;
mod schema;
mod simulator;
mod sweep;
mod user_files;

/// Cargo finds the files of tests itself, but not the modules of this one.
#[test]
fn every_file_beside_this_one_is_a_module() {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    for entry in std::fs::read_dir(directory).expect("the directory of this file") {
        let name = entry.expect("a file").file_name().into_string().expect("text");
        let Some(module) = name.strip_suffix(".rs") else { continue };
        let is_known = include_str!("main.rs").contains(&format!("\nmod {module};\n"));
        assert!(is_known || module == "main", "{name} has no line in main.rs");
    }
}
