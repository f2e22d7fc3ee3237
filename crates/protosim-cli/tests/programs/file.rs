//! Loading `protosim.toml` and the command line. Bad input gets its location, a remedy and exit
//! code 2. `protosim-config` and the workloads have unit tests for the errors of single keys.

use insta::assert_snapshot;

use crate::support::{CALM, Project, exit};

#[test]
fn missing_file_recommends_init() {
    assert_snapshot!(Project::empty("missing").run("sweep").exits(exit::BAD_INPUT).redacted());
}

#[test]
fn program_for_another_architecture_is_refused() {
    const EM_X86_64: u8 = 62;
    const EM_AARCH64: u8 = 183;
    let machine = if cfg!(target_arch = "aarch64") { EM_X86_64 } else { EM_AARCH64 };
    // An ELF header up to its field `e_machine`.
    let mut header = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0".to_vec();
    header.extend([machine, 0]);

    let project = Project::new("foreign", "machines.db.run = './foreign'");
    project.write("foreign", header);
    project.run("sweep").has(exit::BAD_INPUT, &["foreign is built for "]);
}

#[test]
fn key_outside_its_workload_table_is_refused() {
    let keys = ["workload.driver = 'redis'", "workload.done = 'true'", "workload.setup = 'true'"];
    assert_snapshot!(Project::empty("outside").config_errors("machines.db.run = 'sh'", &keys));
}

#[test]
fn settings_that_cannot_apply_are_refused() {
    let project = Project::new("settings", "[machines.db]\nrun = 'sleep 1000'");
    let mut errors = String::new();
    for arguments in
        ["sweep --profile degraded", "sweep --replicas 5", "sweep --set size=5", "--seed 1 sweep"]
    {
        errors += &project.run(arguments).error_for(arguments);
    }

    let step = r#"{"at": "1s", "do": {"copy-disk": {"node": "db"}}}"#;
    errors += &project.run_steps(step, "").error_for(step);

    for section in [r#""disk": {"error_ppm": 1000000}"#, r#""workload": {"requests": 5}"#] {
        project.write("own.json", format!(r#"{{"format": 1, {section}, "steps": []}}"#));
        errors += &project.run("run own.json").error_for(section);
    }
    assert_snapshot!(errors);
}

#[test]
fn init_overwrites_nothing() {
    let project = Project::empty("init");
    project.run("init").has(exit::OK, &["wrote protosim.toml"]);
    project.write("protosim.toml", "mine");
    project.run("init").has(exit::BAD_INPUT, &["protosim.toml exists\nhint: edit it"]);
    assert_eq!(project.read("protosim.toml"), "mine");
}

#[test]
fn shells_get_completions() {
    let project = Project::empty("completions");
    project.run("completions bash").has(exit::OK, &["sweep", "--durability"]);
    project.run("completions dos").has(exit::BAD_INPUT, &["fish"]);
}

#[test]
fn each_command_lists_only_its_own_options() {
    let project = Project::empty("options");
    for (command, foreign) in [
        ("init --help", "--config"),
        ("check --help", "--set"),
        ("--help", "--seed"),
        ("run --help", "--cold"),
    ] {
        let help = project.run(command);
        help.exits(exit::OK).lacks(foreign);
    }
    project.run("sweep --help").has(exit::OK, &["--config"]);
}

#[test]
fn help_says_when_the_defaults_of_a_sweep_apply() {
    let expected = ["[default without --seeds or --duration: 1]", "without --duration: 0..100]"];
    Project::empty("help").run("sweep --help").has(exit::OK, &expected);
}

#[test]
fn default_sweep_that_passes_recommends_a_longer_one() {
    let project = Project::new("longer", "machines.db.run = 'sleep 1000'");
    let parts = ["PASS  100 seeds", "--only-faults kill sweep --duration 10m --profile calm"];
    project.run("sweep --only-faults kill --profile calm").has(exit::OK, &parts).lacks("% sure");
}

#[test]
fn machines_see_the_interpreter_of_a_script() {
    // As in a virtual environment of Python, a link leads to an installation somewhere else.
    let shell = Project::empty("installation").directory.join("sh");
    std::fs::copy("/bin/sh", &shell).unwrap();
    let project = Project::new("script", "machines.db.run = '{dir}/serve'");
    std::os::unix::fs::symlink(&shell, project.directory.join("link")).unwrap();
    project.write_executable(
        "serve",
        format!("#!{}/link\nexec sleep 1000", project.directory.display()),
    );
    project.run_steps("", "").exits(exit::OK);
}

#[test]
fn late_directory_of_the_path_of_the_host_shadows_no_program_of_the_system() {
    let file = r#"machines.db.run = "own-shell -c 'own-shell -c : && exec sleep 1000'""#;
    let project = Project::new("shadow", file);
    std::os::unix::fs::symlink("/bin/sh", project.directory.join("own-shell")).unwrap();
    std::os::unix::fs::symlink("/bin/false", project.directory.join("sleep")).unwrap();
    let path = format!("/usr/bin:/bin:{}", project.directory.display());
    project.run_with(&[("PATH", path.as_ref())], CALM).exits(exit::OK);
}

#[test]
fn limit_on_the_size_of_files_is_refused_with_its_remedy() {
    let project = Project::new("limit", "machines.db.run = 'sleep 1000'");
    let output = project.shell("ulimit -f 1000000 && exec $PROTOSIM run --seed 0");
    output.has(exit::BAD_INPUT, &["`ulimit -f unlimited`"]);
}
