//! Programs do not repeat the work of their start.

use crate::support::{Project, exit};

#[test]
fn own_bytecode_is_used_until_its_source_is_edited() {
    let project = Project::new(
        "bytecode",
        "machines.idle.run = 'sleep 1000'
        workload.suite.command = '/usr/bin/python3 -Svc \"import shop\"'",
    );
    project.write("shop.py", "print('version 1')");
    let compile = "touch -d 2020-01-01 shop.py; /usr/bin/python3 -m py_compile shop.py";
    project.shell(compile).exits(exit::OK);
    project.run_calm_with_logs().has(exit::OK, &["version 1"]).lacks("stale for 'shop'");

    project.write("shop.py", "print('version 2')");
    project.run_calm_with_logs().has(exit::OK, &["version 2", "stale for 'shop'"]);
}

#[test]
fn module_in_an_image_keeps_its_time_even_if_its_bytecode_is_stale() {
    let project = Project::new("image", "machines.box.image = 'oci:image'");
    project.build_image(
        r#"programs stat
        cd files; touch -d @1600000000 fresh.py; touch stale.py
        /usr/bin/python3 -m py_compile fresh.py stale.py
        cd ..; layer --mtime=@1600000000
        commit '"Cmd": ["stat", "-c", "%n %Y", "/fresh.py", "/stale.py"]'"#,
    );
    project.run_calm_with_logs().has(exit::OK, &["fresh.py 1600000000", "stale.py 1600000000"]);
}
