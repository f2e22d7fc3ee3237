//! Passwords, TLS, limits and upgrades, with real processes.

mod defaults;
mod released;

use std::error::Error;
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use tempfile::TempDir;
use test_ports::Ports;

type Tested<T = ()> = Result<T, Box<dyn Error>>;

const TLS: &str = "--tls-cert nodes/127.0.0.1.pem --tls-key nodes/127.0.0.1.key \
    --tls-node-ca nodes/ca.pem";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The nodes end with this value, because their input does.
struct Cluster {
    nodes: Vec<Child>,
    directory: TempDir,
    /// For each node: the ports for clients, for nodes and for HTTP.
    ports: Vec<[u16; 3]>,
    _reserved: Ports,
}

impl Cluster {
    /// A cluster whose nodes have no directories yet.
    fn empty(count: usize) -> Tested<Self> {
        let reserved = Ports::reserve()?;
        let ports = reserved.numbers().collect::<Vec<_>>().as_chunks().0[..count].to_vec();
        let directory = tempfile::tempdir()?;
        Ok(Self { nodes: Vec::new(), directory, ports, _reserved: reserved })
    }

    fn format(count: usize) -> Tested<Self> {
        let cluster = Self::empty(count)?;
        for node in 0..count {
            cluster.succeed(&format!("format {}", cluster.place(node)))?;
        }
        Ok(cluster)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The value of `--nodes`.
    fn addresses(&self) -> String {
        let nodes: Vec<_> = self.ports.iter().map(|it| format!("127.0.0.1:{}", it[1])).collect();
        nodes.join(",")
    }

    fn place(&self, node: usize) -> String {
        format!("--directory r{node} --index {node} --nodes {}", self.addresses())
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_vsr-kv"));
        command.args(arguments.split_whitespace()).current_dir(&self.directory);
        command
    }

    fn run(&self, arguments: &str) -> io::Result<Output> {
        self.command(arguments).output()
    }

    fn succeed(&self, arguments: &str) -> Tested {
        let output = self.run(arguments)?;
        assert!(output.status.success(), "{arguments}: {output:?}");
        Ok(())
    }

    /// Runs a command that must exit with `code`, and with `text` in its error.
    fn fail(&self, arguments: &str, code: i32, text: &str) -> Tested {
        let output = self.run(arguments)?;
        let has_text = String::from_utf8_lossy(&output.stderr).contains(text);
        assert!(output.status.code() == Some(code) && has_text, "{arguments}: {output:?}");
        Ok(())
    }

    fn start(&mut self, node: usize, more: &str) -> Tested {
        let ([clients, _, pages], place) = (self.ports[node], self.place(node));
        let mut command = self.command(&format!(
            "serve {place} --listen 127.0.0.1:{clients} --metrics 127.0.0.1:{pages} \
             --memory-max 1 --follow-stdin {more}"
        ));
        let log = fs::File::create(self.directory.path().join(format!("r{node}.log")))?;
        self.nodes.push(command.stdin(Stdio::piped()).stderr(log).env_remove("NO_COLOR").spawn()?);
        wait_until(|| TcpStream::connect(("127.0.0.1", clients)).is_ok());
        Ok(())
    }

    fn stop(&mut self) -> Tested {
        for mut node in self.nodes.drain(..) {
            node.kill()?;
            node.wait()?;
        }
        Ok(())
    }

    fn ask(&self, node: usize, commands: &str) -> String {
        talk(TcpStream::connect(("127.0.0.1", self.ports[node][0])).expect("it listens"), commands)
    }

    fn log(&self, node: usize) -> String {
        fs::read_to_string(self.directory.path().join(format!("r{node}.log"))).unwrap_or_default()
    }

    /// The value of a metric of r0. `name` includes the labels.
    fn metric(&self, name: &str) -> Option<u64> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.ports[0][2])).ok()?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
        let page = io::read_to_string(stream).ok()?;
        page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
    }

    /// Creates an authority in `directory`, and certificates for two hosts. Returns their end in
    /// seconds since 1970. The authority lasts one day longer.
    fn certify(&self, directory: &str, lifetime: Duration) -> Tested<u64> {
        let end = Duration::from_secs(
            (SystemTime::now() + lifetime).duration_since(UNIX_EPOCH)?.as_secs(),
        );
        let path = self.directory.path().join(directory);
        fs::create_dir(&path)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, directory);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(1970, 1, 2) + end;
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        fs::write(path.join("ca.pem"), authority.pem())?;
        for host in ["127.0.0.1", "other"] {
            let (mut params, key) = (CertificateParams::new([host.into()])?, KeyPair::generate()?);
            params.not_after = date_time_ymd(1970, 1, 1) + end;
            fs::write(path.join(format!("{host}.pem")), params.signed_by(&key, &authority)?.pem())?;
            fs::write(path.join(format!("{host}.key")), key.serialize_pem())?;
        }
        Ok(end.as_secs())
    }

    /// Connects with TLS, and with the certificate `name` if there is one.
    #[expect(deprecated, reason = "the only provider is `ring`, as in the server")]
    fn secure(&self, port: u16, name: Option<&str>) -> Tested<impl Read + Write> {
        let file = |name: String| self.directory.path().join(name);
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(file("nodes/ca.pem".into()))?)?;
        let builder = ClientConfig::builder().with_root_certificates(roots);
        let configuration = match name {
            Some(name) => builder.with_client_auth_cert(
                vec![CertificateDer::from_pem_file(file(format!("{name}.pem")))?],
                PrivateKeyDer::from_pem_file(file(format!("{name}.key")))?,
            )?,
            None => builder.with_no_client_auth(),
        };
        let session = ClientConnection::new(Arc::new(configuration), "127.0.0.1".try_into()?)?;
        Ok(StreamOwned::new(session, TcpStream::connect(("127.0.0.1", port))?))
    }
}

/// Sends inline commands, separated by commas. Returns the first word of each line of the replies.
fn talk(mut stream: impl Read + Write, commands: &str) -> String {
    let mut replies = Vec::new();
    let sent = stream.write_all(format!("{}\nQUIT\n", commands.replace(',', "\n")).as_bytes());
    let _refused = sent.and_then(|()| stream.read_to_end(&mut replies));
    let replies = String::from_utf8_lossy(&replies);
    let lines = replies.strip_suffix("+OK\r\n").unwrap_or(&replies).lines();
    lines.filter_map(|line| line.split(' ').next()).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn wait_until(mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(60), "waited for a minute");
        sleep(Duration::from_millis(20));
    }
}

#[test]
fn passwords_guard_the_data_the_members_and_backups() -> Tested {
    let mut cluster = Cluster::format(1)?;
    fs::write(cluster.directory.path().join("user"), "old\nnew\n")?;
    fs::write(cluster.directory.path().join("admin"), "root\n")?;
    cluster.start(0, "--password-file user --admin-password-file admin")?;
    wait_until(|| cluster.ask(0, "AUTH old,PING") == "+OK +PONG");
    for (commands, replies) in [
        ("INCR n,INFO,HELLO 3,MULTI,SENTINEL MASTERS", "-NOAUTH -NOAUTH -NOAUTH -NOAUTH -NOAUTH"),
        ("AUTH root,INCR n,AUTH admin new,INCR n", "-WRONGPASS -NOAUTH -WRONGPASS -NOAUTH"),
        ("HELLO 3 AUTH default root,INCR n", "-WRONGPASS -NOAUTH"),
        (&format!("AUTH {},AUTH new,INCR n", "x".repeat(5000)), "-ERR"),
        ("AUTH new,AUTH admin new,INCR n", "+OK -WRONGPASS"),
        ("AUTH new,GET n,CLUSTER FORGET 5,CLUSTER UPGRADE", "+OK $-1 -NOPERM -NOPERM"),
        ("AUTH admin root,GET n,CLUSTER FORGET 5,CLUSTER UPGRADE", "+OK $-1 -ERR +OK"),
    ] {
        assert_eq!(cluster.ask(0, commands), replies, "{commands}");
    }
    let replies = cluster.ask(0, "HELLO 3 AUTH default new SETNAME me,GET n");
    assert!(replies.starts_with("%7 ") && replies.ends_with(" _"), "{replies}");

    let backup = format!("backup --from 127.0.0.1:{} --to backup", cluster.ports[0][2]);
    for more in ["", "--admin-password-file user"] {
        let output = cluster.run(&format!("{backup} {more}"))?;
        assert!(String::from_utf8(output.stderr)?.contains("needs a password"));
    }
    cluster.succeed(&format!("{backup} --admin-password-file admin"))?;
    let log = cluster.log(0);
    assert!(log.contains("started") && !log.contains('\x1b'), "{log}");
    cluster.stop()
}

#[test]
fn each_port_accepts_only_its_own_certificates() -> Tested {
    let mut cluster = Cluster::format(2)?;
    cluster.certify("nodes", 365 * DAY)?;
    cluster.certify("clients", 365 * DAY)?;
    for wrong in ["clients/127.0.0.1", "nodes/other"] {
        let options = TLS.replace("nodes/127.0.0.1", wrong);
        let output = cluster.run(&format!("serve {} {options}", cluster.place(0)))?;
        assert_eq!(output.status.code(), Some(2), "{output:?}");
    }
    for node in 0..2 {
        cluster.start(node, &format!("{TLS} --tls-client-ca clients/ca.pem"))?;
    }
    let [clients, nodes, _] = cluster.ports[0];
    assert_eq!(talk(cluster.secure(clients, Some("clients/other"))?, "INCR n"), ":1");
    for name in [None, Some("nodes/127.0.0.1")] {
        assert_eq!(talk(cluster.secure(clients, name)?, "INCR n"), "");
    }
    assert!(!cluster.ask(0, "INCR n").contains(':'));

    assert!(is_welcome(cluster.secure(nodes, Some("nodes/127.0.0.1"))?));
    for name in [None, Some("clients/127.0.0.1"), Some("nodes/other")] {
        assert!(!is_welcome(cluster.secure(nodes, name)?), "{name:?}");
    }
    assert!(!is_welcome(TcpStream::connect(("127.0.0.1", nodes))?));
    cluster.stop()
}

#[test]
fn certificates_that_expire_soon_have_a_warning_and_a_metric() -> Tested {
    let mut cluster = Cluster::format(1)?;
    let ends = [cluster.certify("nodes", 3 * DAY)?, cluster.certify("clients", 365 * DAY)?];
    cluster.start(0, &format!("{TLS} --tls-client-ca clients/ca.pem"))?;
    let day = DAY.as_secs();
    for (file, end) in
        [("nodes/127.0.0.1", ends[0]), ("nodes/ca", ends[0] + day), ("clients/ca", ends[1] + day)]
    {
        let name = format!("vsr_kv_certificate_expiry_timestamp_seconds{{file=\"{file}.pem\"}}");
        wait_until(|| cluster.metric(&name) == Some(end));
    }
    wait_until(|| cluster.log(0).contains("nodes/127.0.0.1.pem: a certificate expires within"));
    assert!(!cluster.log(0).contains("clients/ca.pem"));
    cluster.stop()
}

#[test]
fn both_sides_name_tls_if_only_one_has_it() -> Tested {
    let mut cluster = Cluster::format(2)?;
    cluster.certify("nodes", 365 * DAY)?;
    cluster.start(0, TLS)?;
    cluster.start(1, "")?;
    for (node, text) in [
        (0, "does not use TLS"),
        (0, "may run without --tls-cert"),
        (1, "it requires TLS"),
        (1, "the caller uses TLS"),
    ] {
        wait_until(|| cluster.log(node).contains(text));
    }
    assert_eq!(cluster.ask(0, "PING"), "-ERR");
    cluster.stop()
}

#[test]
fn only_the_owner_can_read_data_and_backups() -> Tested {
    let mut cluster = Cluster::format(1)?;
    cluster.start(0, "")?;
    wait_until(|| cluster.ask(0, "SET a 1") == "+OK");
    // The backup does not keep the mode of this file.
    fs::write(cluster.path("backup"), "")?;
    cluster.succeed(&format!("backup --from 127.0.0.1:{} --to backup", cluster.ports[0][2]))?;
    let modes = ["r0", "r0/log.2", "r0/checkpoints", "backup"].map(|name| {
        cluster.directory.path().join(name).metadata().map_or(0, |it| it.mode() & 0o777)
    });
    assert_eq!(modes, [0o700, 0o600, 0o600, 0o600]);
    cluster.stop()
}

#[test]
fn needless_password_gets_the_replies_of_redis() -> Tested {
    let mut cluster = Cluster::format(1)?;
    cluster.start(0, "")?;
    assert_eq!(cluster.ask(0, "AUTH word,AUTH default word,ECHO a"), "-ERR +OK $1 a");
    assert!(cluster.ask(0, "HELLO 3 AUTH default word").starts_with("%7 "));
    cluster.stop()
}

#[test]
fn mset_has_one_reply_and_its_keys_are_counted() -> Tested {
    let mut cluster = Cluster::format(1)?;
    cluster.start(0, "")?;
    wait_until(|| cluster.ask(0, "PING") == "+PONG");
    assert_eq!(cluster.ask(0, "MSET a 1 b 2 a 3,MSET a,MGET a b"), "+OK -ERR *2 $1 3 $1 2");
    let replies = cluster.ask(0, "MULTI,MGET a c,MSET a 4 c 5,EXPIRE a 999,EXEC");
    assert_eq!(replies, "+OK +QUEUED +QUEUED +QUEUED *3 *2 $1 3 $-1 +OK :1");
    // A key counts with its name, its value and 8 bytes. An expiry adds the name twice, and 36.
    let figures = |cluster: &Cluster| {
        ["keys", "state_bytes", "state_max_bytes"].map(|it| cluster.metric(&format!("vsr_kv_{it}")))
    };
    assert_eq!(figures(&cluster), [3, 3 * 10 + 38, 1 << 20].map(Some));

    // The figures of a checkpoint are right before any write.
    cluster.succeed(&format!("backup --from 127.0.0.1:{} --to backup", cluster.ports[0][2]))?;
    cluster.stop()?;
    fs::remove_dir_all(cluster.directory.path().join("r0"))?;
    cluster.succeed(&format!("restore --from backup {}", cluster.place(0)))?;
    cluster.start(0, "")?;
    wait_until(|| figures(&cluster) == [3, 3 * 10 + 38, 1 << 20].map(Some));
    cluster.stop()
}

#[test]
fn too_large_reply_names_the_limit() -> Tested {
    let mut cluster = Cluster::format(1)?;
    cluster.start(0, "")?;
    wait_until(|| cluster.ask(0, &format!("SET half {}", "v".repeat(32 << 10))) == "+OK");
    assert_eq!(cluster.ask(0, "SET byte v"), "+OK");
    assert!(cluster.ask(0, "MGET half half").starts_with("*2 $32768 v"));

    let mut stream = TcpStream::connect(("127.0.0.1", cluster.ports[0][0]))?;
    stream.write_all(b"MGET half half byte\nMULTI\nMGET half half byte\nEXEC\nQUIT\n")?;
    let replies = io::read_to_string(stream)?;
    assert_eq!(replies.matches("at most 64 KiB. Ask for fewer keys").count(), 2, "{replies}");
    cluster.stop()
}

/// Connects to r0, and asks `count` times for a large value without reading.
fn slow_reader(cluster: &Cluster, count: usize) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.ports[0][0]))?;
    stream.write_all("GET big\n".repeat(count).as_bytes())?;
    Ok(stream)
}

#[test]
#[cfg(target_os = "linux")]
fn slow_readers_cost_little_memory_and_lose_no_reply() -> Tested {
    let mut cluster = Cluster::format(1)?;
    cluster.start(0, "")?;
    let value = "v".repeat(60_000);
    wait_until(|| cluster.ask(0, &format!("SET big {value}")) == "+OK");
    let peak = || -> Tested<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", cluster.nodes[0].id()))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        Ok(line.ok_or("no VmHWM")?.trim_end_matches("kB").trim().parse::<u64>()? >> 10)
    };
    let before = peak()?;
    let mut readers =
        (0..10).map(|_| slow_reader(&cluster, 300)).collect::<io::Result<Vec<_>>>()?;
    for reader in &readers {
        reader.peek(&mut [0])?;
    }
    readers[0].write_all(b"INCR n\nQUIT\n")?;
    let expected = format!("$60000\r\n{value}\r\n").repeat(300) + ":1\r\n+OK\r\n";
    assert!(io::read_to_string(&readers[0])? == expected);
    let grown = peak()? - before;
    assert!(grown < 30, "{grown} MiB for ten clients");
    cluster.stop()
}

#[test]
fn limits_for_all_clients_close_the_largest_and_refuse_the_next() -> Tested {
    let mut cluster = Cluster::format(1)?;
    cluster.start(0, "--client-memory-max 1 --clients-max 3")?;
    let set = format!("SET big {}", "v".repeat(60_000));
    wait_until(|| cluster.ask(0, &set) == "+OK");
    wait_until(|| cluster.metric("vsr_kv_clients") == Some(0));
    let (mut small, mut large) = (slow_reader(&cluster, 300)?, slow_reader(&cluster, 0)?);
    let _closed = large.write_all("GET big\n".repeat(1 << 18).as_bytes());
    wait_until(|| cluster.metric("vsr_kv_evicted_clients_total") == Some(1));
    wait_until(|| cluster.metric("vsr_kv_clients") == Some(1));

    let _idle = [slow_reader(&cluster, 0)?, slow_reader(&cluster, 0)?];
    let refusal = io::read_to_string(slow_reader(&cluster, 0)?)?;
    assert_eq!(refusal, "-ERR max number of clients reached\r\n");
    small.write_all(b"QUIT\n")?;
    assert_eq!(io::copy(&mut small, &mut io::sink())?, 300 * 60_010 + 5);
    wait_until(|| cluster.metric("vsr_kv_client_memory_bytes") == Some(0));
    cluster.stop()
}

/// Whether r0 answers the greeting of a client at its port for nodes.
fn is_welcome(mut stream: impl Read + Write) -> bool {
    let greeting = [&b"vsrnode2"[..], &[0; 12], &[255, 0, 1, 0]].concat();
    stream.write_all(&greeting).and_then(|()| stream.read_exact(&mut [0; 9])).is_ok()
}

#[test]
fn old_cluster_gets_new_commands_when_all_nodes_agree() -> Tested {
    let mut cluster = Cluster::format(3)?;
    let root = cluster.directory.path().to_owned();
    for node in 0..3 {
        // These are the files of level 1.
        fs::remove_dir(root.join(format!("r{node}/log")))?;
        fs::rename(root.join(format!("r{node}/log.2")), root.join(format!("r{node}/log")))?;
    }
    (0..2).try_for_each(|node| cluster.start(node, ""))?;
    wait_until(|| cluster.ask(0, "PING") == "+PONG");
    let commands = "SET a 1,EXPIRE a 999,MULTI,DEL a,EXEC,CLUSTER UPGRADE,TTL a";
    assert_eq!(cluster.ask(0, commands), "+OK -ERR +OK +QUEUED -ERR -ERR -ERR");
    assert!(root.join("r0/log").is_file());

    cluster.start(2, "")?;
    wait_until(|| cluster.ask(0, "CLUSTER UPGRADE") == "+OK");
    wait_until(|| cluster.ask(2, "EXPIRE a 999") == ":1");
    wait_until(|| (0..3).all(|node| root.join(format!("r{node}/log")).is_dir()));

    cluster.succeed(&format!("backup --from 127.0.0.1:{} --to backup", cluster.ports[1][2]))?;
    cluster.stop()?;
    fs::remove_dir_all(root.join("r0"))?;
    cluster.succeed(&format!("restore --from backup {}", cluster.place(0)))?;
    cluster.start(0, "")?;
    assert_eq!(cluster.ask(0, "PERSIST a,GET a"), ":1 $1 1");

    fs::rename(root.join("r1/log.2"), root.join("r1/log.3"))?;
    let output = cluster.run(&format!("serve {}", cluster.place(1)))?;
    assert!(String::from_utf8(output.stderr)?.contains("level 3 needs a newer version"));
    cluster.stop()
}
