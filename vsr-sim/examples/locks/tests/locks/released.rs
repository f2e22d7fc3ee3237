//! The programs, the command lines and the files of a service from version 0.2.0 keep working.

use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use ruzstd::decoding::StreamingDecoder;

use crate::program::{Cluster, Running};

type Tested = Result<(), Box<dyn Error>>;

/// The lock service, compiled from its frozen source.
const PROGRAM: &str = env!("CARGO_BIN_EXE_locks-0-2-0");

/// A module with a frozen program, and with further items that can use its private `main`.
macro_rules! program {
    ($name:ident $($item:item)*) => {
        #[allow(
            warnings,
            clippy::all,
            clippy::pedantic,
            clippy::nursery,
            clippy::restriction,
            reason = "released programs are never edited"
        )]
        mod $name {
            include!(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/../../../tests/released/0.2.0/vsr-node/",
                stringify!($name),
                ".rs"
            ));
            $($item)*
        }
    };
}

// This program sweeps a hundred seeds, so its `#[test]` stands for a slow test.
program!(bank use test_kind::slow as test;);

#[test]
fn bank_passes_its_first_seeds() -> Tested {
    let mut tests = Command::new(std::env::current_exe()?);
    tests.args(["--ignored", "released::bank::"]);
    let output = tests.env("VSR_SIM_SEED", "0..3").output()?;
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 2 passed"), "{output:?}");
    Ok(())
}

#[test]
fn sweep_of_the_lock_service_is_that_of_the_current_program() -> Tested {
    let is_same = fs::read_to_string(frozen("locks.rs"))? == include_str!("../../src/main.rs");
    assert!(is_same, "remove this test and `test = false` in Cargo.toml, so that both sweeps run");
    Ok(())
}

// This program uses fixed ports, so it is only compiled.
program!(sum);

program!(readme #[test] fn runs() {
    main().unwrap();
});

program!(parts #[test] fn runs() {
    main().unwrap();
});

// The node is refused before it creates a file or uses an address.
program!(three_machines #[test] fn names_the_upgrade_step() {
    let printed = format!("{:?}", main().unwrap_err());
    assert!(printed.contains("Pass `Security::Tls` to `Node::open_with`"), "{printed}");
});

fn frozen(name: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    root.join("tests/released/0.2.0/vsr-node").join(name)
}

#[test]
fn directories_have_all_locks() -> Tested {
    let cluster = Cluster::of(PROGRAM)?;
    let archive = StreamingDecoder::new(File::open(frozen("locks.tar.zst"))?)?;
    tar::Archive::new(archive).unpack(&cluster.data)?;
    (0..3).try_for_each(|index| vsr_node::storage::accept_copy(cluster.directory(index)))?;

    let _nodes = [0, 1, 2].map(|index| cluster.serve(index, &[]));

    // Only its owner can free a lock, and only a free lock can be taken.
    for lock in 0..9 {
        let is_held = ![0, 2, 8].contains(&lock);
        let (name, owner) = if is_held { ("Free", 100 + lock) } else { ("Take", 9) };
        assert_eq!(cluster.call(&format!(r#"{{"{name}": [{lock}, {owner}]}}"#)), "true", "{lock}");
    }
    Ok(())
}

/// Each command also gets `--nodes`, because tests do not use fixed ports.
#[test]
fn command_lines_print_what_their_comments_say() -> Tested {
    let cluster = Cluster::of(PROGRAM)?;
    let (mut nodes, mut replies) = (Vec::new(), Vec::new());
    for line in fs::read_to_string(frozen("commands.txt"))?.lines() {
        if line.starts_with("kill -9") {
            nodes.clear();
        }
        let Some((_, arguments)) = line.split_once("target/debug/locks ") else { continue };
        let command = |text: &str| {
            let words = shlex::split(text).expect("a line of the shell");
            let mut command = cluster.command(&words[0]);
            command.args(&words[1..]).current_dir(&cluster.data);
            command
        };
        if let Some(serve) = arguments.strip_suffix(" & done") {
            for index in ["0", "1", "2"] {
                nodes.push(Running(command(&serve.replace("$i", index)).spawn()?));
            }
        } else {
            replies.push(String::from_utf8(command(arguments).output()?.stdout)?);
        }
    }
    assert_eq!(replies, ["true\n", "false\n"]);
    Ok(())
}

/// The guide says: "For three machines, give both commands `--nodes`". The arguments are refused
/// before an address is used.
#[test]
fn commands_for_three_machines_name_the_upgrade_step() -> Tested {
    let directory = tempfile::tempdir()?;
    // Without a valid index and operation, neither command could use an address anyway.
    for arguments in [&["serve", "--index", "9", "--directory", "data"][..], &["call", "?"]] {
        let mut command = Command::new(PROGRAM);
        command.args(arguments).current_dir(&directory);
        command.args(["--nodes", "192.0.2.1:7100,192.0.2.2:7100,192.0.2.3:7100"]);
        let output = command.output()?;
        assert_eq!(output.status.code(), Some(2));
        assert!(String::from_utf8(output.stderr)?.contains("a cluster that does, add --insecure"));

        let error = String::from_utf8(command.arg("--insecure").output()?.stderr)?;
        assert!(
            error.contains("r9 does not exist") || error.contains("not an operation"),
            "{error}"
        );
    }
    Ok(())
}
