//! With default options, no stranger gets in, and no command destroys a file of the user.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::{Cluster, DAY, TLS, Tested, wait_until};

/// The directory is missing, so no node gets as far as to use an address.
#[test]
fn node_refuses_to_leave_a_port_open_unless_it_is_insecure() -> Tested {
    const ACCEPTED: &str = "Use `format` for a new cluster";
    let cluster = Cluster::empty(0)?;
    cluster.certify("nodes", 365 * DAY)?;
    fs::write(cluster.path("secret"), "word\n")?;
    let serve = |options: &str| {
        let nodes = if options.contains("--nodes") { "" } else { "--nodes 127.0.0.1:1" };
        format!("serve --directory missing --index 0 {nodes} {}", options.replace("TLS", TLS))
    };
    let no_tls = "is not a loopback address, and TLS is off. Add --tls-cert";
    let no_password = "need no password or certificate. Add --password-file or --tls-client-ca";
    for (options, text) in [
        ("--nodes 192.0.2.1:1", no_tls),
        ("--nodes 0.0.0.0:1", no_tls),
        ("--nodes 127.0.0.1:1,other:1", no_tls),
        ("--listen [::]:1", no_tls),
        ("--listen 0.0.0.0:1 --password-file secret", no_tls),
        ("--sentinel-listen 0.0.0.0:1 --announce other:1", no_tls),
        ("--listen 0.0.0.0:1 TLS", no_password),
        ("--listen 0.0.0.0:1 TLS --admin-password-file secret", no_password),
        ("--sentinel-listen 0.0.0.0:1 --announce other:1 TLS", no_password),
    ] {
        cluster.fail(&serve(options), 2, text)?;
        cluster.fail(&serve(&format!("{options} --insecure")), 1, ACCEPTED)?;
    }
    for options in [
        "--nodes localhost:1,[::1]:1 --metrics 0.0.0.0:1",
        "--password-file secret",
        "--admin-password-file secret --metrics 0.0.0.0:1",
        "--nodes 127.0.0.1:1,other:1 TLS",
        "--listen 0.0.0.0:1 TLS --password-file secret",
        "--listen 0.0.0.0:1 TLS --tls-client-ca nodes/ca.pem",
    ] {
        cluster.fail(&serve(options), 1, ACCEPTED)?;
    }
    Ok(())
}

/// In a network namespace of its own, calls to the node's address come from a second address.
#[test_kind::needs(user_namespaces, iproute2)]
fn other_machine_gets_a_backup_only_with_the_password_and_insecure() -> Tested {
    const SCRIPT: &str = r#"
        ip link set lo up
        ip address add 192.0.2.1 dev lo
        ip address add 192.0.2.2 dev lo
        ip route replace local 192.0.2.1 dev lo src 192.0.2.2 table local
        kv=$0; at="--directory data --index 0 --nodes 127.0.0.1:7379"
        backup() { "$kv" backup --to backup "$@" 2>&1 || true; }
        start() {
            "$kv" serve $at --memory-max 1 --metrics 0.0.0.0:8379 "$@" &
            for _ in $(seq 600); do
                backup --from 127.0.0.1:8379 "$@" | grep -q saved && return
                sleep 0.1
            done
            exit 1
        }
        "$kv" format $at
        start
        backup --from 192.0.2.1:8379
        backup --from 192.0.2.1:8379 --insecure
        kill -9 $!; wait
        echo word >admin
        start --admin-password-file admin
        backup --from 192.0.2.1:8379 --admin-password-file admin
        backup --from 192.0.2.1:8379 --insecure
        backup --from 192.0.2.1:8379 --admin-password-file admin --insecure"#;
    let directory = tempfile::tempdir()?;
    let mut shell = Command::new("unshare");
    shell.args(["-rnp", "--kill-child", "sh", "-ec", SCRIPT, env!("CARGO_BIN_EXE_vsr-kv")]);
    let output = shell.current_dir(&directory).output()?;
    let expected = [
        "Run this command on the node's machine",
        "gives backups only to its own machine",
        "Run this command on the node's machine",
        "needs a password",
        "saved the data",
    ];
    let lines: Vec<_> = str::from_utf8(&output.stdout)?.lines().collect();
    assert_eq!(lines.len(), expected.len(), "{output:?}");
    assert!(lines.iter().zip(expected).all(|(line, text)| line.contains(text)), "{lines:#?}");
    Ok(())
}

/// Starts a node with one key. Returns the cluster, and a backup command without `--to`.
fn running_node() -> Tested<(Cluster, String)> {
    let mut cluster = Cluster::format(1)?;
    cluster.start(0, "")?;
    wait_until(|| cluster.ask(0, "SET a 1") == "+OK");
    let backup = format!("backup --from 127.0.0.1:{}", cluster.ports[0][2]);
    Ok((cluster, backup))
}

#[test]
fn commands_that_create_a_node_refuse_a_directory_with_other_files() -> Tested {
    let (mut cluster, backup) = running_node()?;
    cluster.succeed(&format!("{backup} --to backup"))?;
    let names = ["data/identity", "data/stamp-a.txt", "data/stamp-b.txt"];
    fs::create_dir(cluster.path("data"))?;
    names.iter().try_for_each(|name| fs::write(cluster.path(name), "mine\n"))?;

    for command in ["format", "replace", "restore --from backup"] {
        let place = "--directory data --index 0 --nodes 127.0.0.1:1,127.0.0.1:2";
        let text = "do not belong to a node: `identity`, `stamp-a.txt`, `stamp-b.txt`.";
        cluster.fail(&format!("{command} {place}"), 1, text)?;
    }

    for name in names {
        assert_eq!(fs::read_to_string(cluster.path(name))?, "mine\n");
    }
    assert_eq!(fs::read_dir(cluster.path("data"))?.count(), names.len());
    cluster.stop()
}

#[test]
fn backup_replaces_only_a_backup_and_follows_links_and_pipes() -> Tested {
    let (mut cluster, backup) = running_node()?;
    for name in ["notes", "saved.part"] {
        fs::write(cluster.path(name), "mine")?;
    }
    cluster.fail(&format!("{backup} --to notes"), 2, "notes: it exists and is not a backup")?;
    cluster.fail(&format!("{backup} --to r0/log.2"), 2, "is not a backup")?;

    symlink("saved", cluster.path("link"))?;
    cluster.succeed(&format!("{backup} --to saved"))?;
    let first = fs::read(cluster.path("saved"))?;
    assert_eq!(cluster.ask(0, "SET b 2"), "+OK");
    cluster.succeed(&format!("{backup} --to link"))?;
    assert!(cluster.path("link").is_symlink());
    let second = fs::read(cluster.path("saved"))?;
    assert!(second.len() > first.len());

    let piped = cluster.run(&format!("{backup} --to /dev/stdout"))?.stdout;
    assert!(piped.len() == second.len() && piped.starts_with(b"vsrkvlv"));
    for name in ["notes", "saved.part"] {
        assert_eq!(fs::read_to_string(cluster.path(name))?, "mine");
    }
    cluster.stop()
}

#[test]
fn restore_changes_nothing_in_its_source() -> Tested {
    let (mut cluster, _) = running_node()?;
    let restore = "restore --from r0 --directory new --index 0 --nodes 127.0.0.1:1 --accept-loss";
    cluster.fail(restore, 1, "another process uses this directory")?;
    cluster.stop()?;
    // A node creates these two again when it starts.
    fs::remove_dir(cluster.path("r0/log"))?;
    fs::remove_file(cluster.path("r0/checkpoints"))?;

    cluster.succeed(restore)?;

    assert!(!cluster.path("r0/log").exists() && !cluster.path("r0/checkpoints").exists());
    Ok(())
}

#[test_kind::needs(user_namespaces)]
fn restore_works_from_a_read_only_mount() -> Tested {
    let (mut cluster, _) = running_node()?;
    cluster.stop()?;
    fs::rename(cluster.path("r0"), cluster.path("old"))?;
    let script = format!(
        "mount --bind old old; mount -o remount,bind,ro old; if touch old/file; then exit 1; fi; \
         exec \"$0\" restore --from old --accept-loss {}",
        cluster.place(0)
    );
    let mut shell = Command::new("unshare");
    shell.args(["-rm", "sh", "-ec", &script, env!("CARGO_BIN_EXE_vsr-kv")]);
    let output = shell.current_dir(&cluster.directory).output()?;
    assert!(output.status.success(), "{output:?}");

    cluster.start(0, "")?;
    wait_until(|| cluster.ask(0, "GET a") == "$1 1");
    cluster.stop()
}

#[test]
fn script_for_certificates_renews_only_its_own() -> Tested {
    let cluster = Cluster::empty(0)?;
    let certify = |host: &str| {
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/certificates"));
        Ok::<_, std::io::Error>(script.arg(cluster.path("tls")).arg(host).output()?.status.code())
    };
    assert_eq!([certify("own")?, certify("own")?], [Some(0); 2]);

    let authority = fs::read(cluster.path("tls/ca.key"))?;
    fs::write(cluster.path("tls/web.key"), "mine")?;
    assert_eq!([certify("web")?, certify("ca")?], [Some(2); 2]);
    fs::remove_file(cluster.path("tls/ca.pem"))?;
    assert_eq!(certify("new")?, Some(2));
    assert_eq!(fs::read_to_string(cluster.path("tls/web.key"))?, "mine");
    assert_eq!(fs::read(cluster.path("tls/ca.key"))?, authority);
    Ok(())
}
