//! Directories, backups and password files of version 0.2.0 open with all their content.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::UNIX_EPOCH;

use ruzstd::decoding::StreamingDecoder;

use super::frozen;
use crate::{Cluster, Tested, wait_until};

fn unpack(name: &str, count: usize) -> Tested<Cluster> {
    let cluster = Cluster::empty(count)?;
    let archive = StreamingDecoder::new(File::open(frozen(&format!("{name}.tar.zst")))?)?;
    tar::Archive::new(archive).unpack(&cluster.directory)?;
    Ok(cluster)
}

/// Lets an unpacked directory pass for the original, with the `identity` that 0.2.0 would write.
fn make_original(cluster: &Cluster, node: usize, log: &str) -> Tested {
    let identity = match cluster.path(&format!("r{node}/{log}")).metadata()?.created() {
        Ok(created) => created.duration_since(UNIX_EPOCH)?.as_nanos().to_string(),
        Err(_) => "unknown".to_owned(),
    };
    Ok(fs::write(cluster.path(&format!("r{node}/identity")), identity + "\n")?)
}

/// Checks every key, value and deadline through r0, and the number of keys at each running node.
fn check_data(cluster: &Cluster, level: u8) -> Tested {
    wait_until(|| cluster.ask(0, "PING") == "+PONG");
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.ports[0][0]))?;
    stream.write_all(&[fs::read(cluster.path("queries.resp"))?, b"QUIT\n".to_vec()].concat())?;
    let mut replies = Vec::new();
    stream.read_to_end(&mut replies)?;
    let expected = [fs::read(cluster.path("replies.resp"))?, b"+OK\r\n".to_vec()].concat();
    assert!(replies == expected, "{}", replies.escape_ascii());

    let keys = format!(" keys:{} ", fs::read_to_string(cluster.path("keys.txt"))?.trim());
    for node in 0..cluster.nodes.len() {
        wait_until(|| cluster.ask(node, "INFO").contains(&keys));
        assert!(cluster.ask(node, "INFO").contains(&format!(" level:{level} ")));
    }
    Ok(())
}

/// Starts the three nodes of an archive. The last one counts as a copy.
fn check_cluster(name: &str, log: &str, level: u8) -> Tested<Cluster> {
    let mut cluster = unpack(name, 3)?;
    (0..2).try_for_each(|node| make_original(&cluster, node, log))?;
    cluster.succeed("accept-copy --directory r2")?;
    (0..3).try_for_each(|node| cluster.start(node, ""))?;
    check_data(&cluster, level)?;
    Ok(cluster)
}

#[test]
fn cluster_of_level_1_has_all_data_before_and_after_its_upgrade() -> Tested {
    let mut cluster = check_cluster("level-1", "log", 1)?;
    wait_until(|| cluster.ask(0, "CLUSTER UPGRADE") == "+OK");
    // The first command of level 2 changes the layout of the keys.
    (0..3).for_each(|node| wait_until(|| cluster.ask(node, "TTL count") == ":-1"));
    check_data(&cluster, 2)?;
    cluster.stop()
}

#[test]
fn cluster_of_level_2_has_all_data() -> Tested {
    check_cluster("level-2", "log.2", 2)?.stop()
}

#[test]
fn cluster_with_checkpoints_of_version_2_has_all_data() -> Tested {
    check_cluster("restored", "log.2", 2)?.stop()
}

#[test]
fn backups_and_single_directories_restore_all_data() -> Tested {
    for (name, level) in [("level-1", 1), ("level-2", 2)] {
        let mut cluster = unpack(name, 1)?;
        for source in ["backup", "r1 --accept-loss"] {
            fs::remove_dir_all(cluster.path("r0"))?;
            cluster.succeed(&format!("restore --from {source} {}", cluster.place(0)))?;
            cluster.start(0, "")?;
            check_data(&cluster, level)?;
            cluster.stop()?;
        }
    }
    Ok(())
}

#[test]
fn node_keeps_stray_files_and_its_passwords() -> Tested {
    let mut cluster = unpack("restored", 3)?;
    make_original(&cluster, 0, "log.2")?;
    fs::write(cluster.path("r0/stamp-a.txt"), "mine")?;
    for name in ["password", "admin-password"] {
        fs::copy(frozen(name), cluster.path(name))?;
    }

    cluster.start(0, "--password-file password --admin-password-file admin-password")?;
    let logins = "AUTH wrong,AUTH 6f1d0c3a9b8e4725a1c2d3e4f5061728,AUTH néxt#one,\
        AUTH admin 0a1b2c3d4e5f60718293a4b5c6d7e8f9";
    assert_eq!(cluster.ask(0, logins), "-WRONGPASS +OK +OK +OK");
    cluster.stop()?;

    cluster.succeed("accept-copy --directory r0")?;
    assert_eq!(fs::read_to_string(cluster.path("r0/stamp-a.txt"))?, "mine");
    Ok(())
}
