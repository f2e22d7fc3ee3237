//! Bad input gets its place, a remedy and exit code 2.

use crate::Project;

#[test]
fn mistakes_in_the_file_have_a_place_and_a_remedy() {
    let project = Project::empty("mistakes");
    project.run("sweep").has(2, &["cannot read protosim.toml", "protosim init"]);
    let mut foreign = *b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0\0\0";
    foreign[18] = if cfg!(target_arch = "aarch64") { 62 } else { 183 };
    project.write("foreign", foreign);
    for (keys, expected) in [
        (
            "run = 'sh'\nreday = {}",
            "3:1: unknown key `reday`\n  |\n3 | reday = {}\n  | ^^^^^\nhint: did you mean `ready`?",
        ),
        ("count = 2", "1:11: this machine runs nothing"),
        ("run = 'no-such-program'", "2:7: cannot find `no-such-program`"),
        ("run = './foreign'", "foreign is built for "),
        ("run = 'sh {nmae}'", "2:7: unknown placeholder `{nmae}`"),
        ("run = 'sh'\ncount = 33", "3:9: expected 1 to 32"),
        ("run = 'sh'\nleader = '('", "3:10: invalid regular expression"),
        ("run = 'sh'\nafter = ['db']", "3:10: this machine would never start"),
        ("run = 'sh'\nfaults = ['kil']", "did you mean `kill`?"),
        ("run = 'sh'\n[workload]\nclient = 'sh'", "a client needs a `model`"),
        ("run = 'sh'\n[workload]\ndriver = 'mysql'", "4:10: unknown driver"),
        (
            "run = 'sh'\n[workload]\ndriver = 'redis'\nenvironment = { PYTHONHOME = '/none' }",
            "4:10: this driver needs `python3` with the module `redis`",
        ),
        ("run = 'sh'\nrollback = true", "3:12: `rollback` has no effect: there is no `upgrade`"),
        ("run = 'sh'\n[workload]\ncommand = 'sh'\nkeys = 3", "5:8: `keys` has no effect"),
        ("run = 'sh'\n[workload]\nclient = 'sh'\nmodel = 'set'\nkeys = 3", "`keys` has no effect"),
        ("run = 'sh'\n[machines.any-server]\nrun = 'sh'", "3:11: this name is reserved"),
        ("run = '{x}'\n[parameters]\nx = ['sh', 'no-such-program']", "2:7: cannot find"),
        (
            "run = 'sh'\n[workload]\nclient = 'sh'\nmodel = '{x}'\n\
             [parameters]\nx = ['set', 'lock']",
            "7:5: the model, the operations and the templates must be equal for all seeds",
        ),
    ] {
        project.write("protosim.toml", format!("[machines.db]\n{keys}\n"));
        project.run("sweep").has(2, &[expected]);
    }
    project.write("protosim.toml", "machines.db.run = 'no-such-program'");
    project.run("sweep").has(2, &["\nhint: install it"]);
}

#[test]
fn settings_that_cannot_apply_are_refused() {
    let project = Project::new("settings", "[machines.db]\nrun = 'sleep 1000'");
    project.run("sweep --profile degraded").has(2, &["does not apply to programs"]);
    project.run("sweep --replicas 5").has(2, &["set `count`"]);
    project.run("sweep --set size=5").has(2, &["no parameter `size`"]);
    project.run("--seed 1 sweep").has(2, &["unexpected argument '--seed'"]);
    let wipe = r#"{"at": "1s", "do": {"copy-disk": {"node": "db"}}}"#;
    project.run_steps(wipe, "").has(2, &["`copy-disk` does not apply"]);
    for (section, key) in [
        (r#""disk": {"error_ppm": 1000000}"#, "`disk` has no effect"),
        (r#""workload": {"requests": 5}"#, "`requests` has no effect"),
    ] {
        project.write("own.json", format!(r#"{{"format": 1, {section}, "steps": []}}"#));
        project.run("run own.json").has(2, &["own.json:1:", key]);
    }
}

#[test]
fn init_overwrites_nothing() {
    let project = Project::empty("init");
    project.run("init").has(0, &["wrote protosim.toml"]);
    project.write("protosim.toml", "mine");
    project.run("init").has(2, &["protosim.toml exists\nhint: run this in"]);
    assert_eq!(project.read("protosim.toml"), "mine");
}

#[test]
fn shells_get_completions() {
    let project = Project::empty("completions");
    project.run("completions bash").has(0, &["sweep", "--durability"]);
    project.run("completions dos").has(2, &["fish"]);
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
        assert!(!help.has(0, &[]).1.contains(foreign), "{}", help.1);
    }
    project.run("sweep --help").has(0, &["--config"]);
}

#[test]
fn help_says_when_the_defaults_of_a_sweep_apply() {
    let expected = ["[default without --seeds or --duration: 1]", "without --duration: 0..100]"];
    Project::empty("help").run("sweep --help").has(0, &expected);
}

#[test]
fn default_sweep_that_passes_recommends_a_longer_one() {
    let project = Project::new("longer", "machines.db.run = 'sleep 1000'");
    let parts = ["PASS  100 seeds", "--only-faults kill sweep --duration 10m --profile calm"];
    project.run("sweep --only-faults kill --profile calm").has(0, &parts);
}

#[test]
fn machines_see_the_interpreter_of_a_script() {
    // As in a virtual environment of Python, a link leads to an installation somewhere else.
    let shell = Project::empty("installation").0.join("sh");
    std::fs::copy("/bin/sh", &shell).unwrap();
    let project = Project::new("script", "machines.db.run = '{dir}/serve'");
    std::os::unix::fs::symlink(&shell, project.0.join("link")).unwrap();
    project.write("serve", format!("#!{}/link\nexec sleep 1000", project.0.display()));
    std::fs::set_permissions(project.0.join("serve"), shell.metadata().unwrap().permissions())
        .unwrap();
    project.run_steps("", "").has(0, &[]);
}

#[test]
fn late_directory_of_the_path_of_the_host_shadows_no_program_of_the_system() {
    let file = r#"machines.db.run = "own-shell -c 'own-shell -c : && exec sleep 1000'""#;
    let project = Project::new("shadow", file);
    std::os::unix::fs::symlink("/bin/sh", project.0.join("own-shell")).unwrap();
    std::os::unix::fs::symlink("/bin/false", project.0.join("sleep")).unwrap();
    let path = format!("/usr/bin:/bin:{}", project.0.display());
    project.run_with(&[("PATH", path.as_ref())], "run --seed 0 --profile calm").has(0, &[]);
}

#[test]
fn limit_on_the_size_of_files_is_refused_with_its_remedy() {
    let project = Project::new("limit", "machines.db.run = 'sleep 1000'");
    let script = "ulimit -f 1000000 && exec \"$0\" run --seed 0";
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_protosim")]).current_dir(&project.0);
    let output = shell.output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("`ulimit -f unlimited`"));
}
