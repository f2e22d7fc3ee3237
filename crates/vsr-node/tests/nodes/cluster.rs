//! Clusters in one process, with files and TCP, and without.

use std::error::Error;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;
use test_ports::Ports;
use vsr_node::storage::{self, Files, Memory};
use vsr_node::transport::{Inbox, Local, LocalNode, Tcp, TcpClient, Transport};
use vsr_node::vsr_core::configuration::Configuration;
use vsr_node::vsr_core::io::Halt;
use vsr_node::vsr_core::message::{Command, Message};
use vsr_node::vsr_core::number::ReplicaIndex;
use vsr_node::vsr_core::state_machine::StateMachine;
use vsr_node::{Client, Ended, Node};

type Tested = Result<(), Box<dyn Error>>;

/// A sum. Each reply shows whether an operation was lost or executed twice.
#[derive(Debug, Default)]
struct Sum(u64);

impl StateMachine for Sum {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.0 += u64::from(operation[0]);
        reply.extend_from_slice(&self.0.to_le_bytes());
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.0.to_le_bytes());
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = u64::from_le_bytes(snapshot.try_into().expect("what `snapshot` wrote"));
    }
}

/// Three replicas with files and TCP.
struct Cluster {
    configuration: Configuration,
    directory: TempDir,
    addresses: Vec<String>,
    nodes: Vec<Option<Node>>,
    _ports: Ports,
}

impl Cluster {
    async fn start() -> Result<Self, Box<dyn Error>> {
        let mut cluster = Self::format()?;
        for me in cluster.configuration.replicas() {
            cluster.nodes[me.index()] = Some(cluster.node(me).await?);
        }
        Ok(cluster)
    }

    fn format() -> Result<Self, Box<dyn Error>> {
        let configuration = Configuration::of(3);
        let ports = Ports::reserve()?;
        let addresses = ports.numbers().take(3).map(|port| format!("127.0.0.1:{port}")).collect();
        let directory = tempfile::tempdir()?;
        let nodes = vec![None, None, None];
        let cluster = Self { configuration, directory, addresses, nodes, _ports: ports };
        for me in configuration.replicas() {
            let files = Files::create(cluster.path(me), &configuration)?;
            storage::format(&configuration, me, &files)?;
        }
        Ok(cluster)
    }

    fn path(&self, replica: ReplicaIndex) -> std::path::PathBuf {
        Path::join(self.directory.path(), replica.to_string())
    }

    async fn node(&self, me: ReplicaIndex) -> Result<Node, Box<dyn Error>> {
        let files = Files::open(self.path(me), &self.configuration)?;
        let tcp = Tcp::bind(self.configuration, me, &self.addresses).await?;
        Ok(Node::start(self.configuration, me, Sum::default(), files, tcp)?)
    }

    async fn stop(&mut self, replica: ReplicaIndex) {
        if let Some(node) = self.nodes[replica.index()].take() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_survives_restarts_of_the_primary_and_of_all_replicas() -> Tested {
    let mut cluster = Cluster::start().await?;
    let network = TcpClient::new(cluster.configuration, &cluster.addresses)?;
    let client = Client::new(cluster.configuration, 4, network);
    let mut sum = 0;
    for round in 0..3 {
        for number in 1..=50 {
            sum += u64::from(number);
            assert_eq!(*client.call([number]).await?, sum.to_le_bytes());
        }
        let primary = |node: &Option<Node>| node.as_ref().is_some_and(|it| it.state().is_primary);
        let primary = cluster.nodes.iter().position(primary).ok_or("there is no primary")?;
        let stopped = cluster.configuration.replicas();
        for replica in stopped.filter(|it| round == 1 || it.index() == primary) {
            cluster.stop(replica).await;
        }
        for replica in cluster.configuration.replicas() {
            if cluster.nodes[replica.index()].is_none() {
                cluster.nodes[replica.index()] = Some(cluster.node(replica).await?);
            }
        }
    }
    // All replicas have the same log in the end.
    for node in cluster.nodes.iter().flatten() {
        let mut state = node.watch();
        let caught_up = state.wait_for(|state| state.commit.get() > 150);
        let _state = tokio::time::timeout(Duration::from_secs(30), caught_up).await??;
    }
    Ok(())
}

#[tokio::test]
async fn cluster_in_memory_executes_parallel_calls_once() -> Tested {
    let (configuration, network) = (Configuration::of(3), Local::new());
    let mut nodes = Vec::new();
    for me in configuration.replicas() {
        let memory = Memory::new();
        storage::format(&configuration, me, &memory)?;
        nodes.push(Node::start(configuration, me, Sum::default(), memory, network.node(me))?);
    }
    let client = Client::new(configuration, 8, network.client());
    let calls: Vec<_> = (0..100)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move { client.call([1]).await })
        })
        .collect();
    let mut sums = Vec::new();
    for call in calls {
        sums.push(u64::from_le_bytes((*call.await??).try_into()?));
    }
    sums.sort_unstable();
    assert_eq!(sums, (1..=100).collect::<Vec<_>>());
    Ok(())
}

/// Two of five replicas are lost for good. After their removal, the cluster survives the loss of a
/// third one, and later a replica with a new disk joins.
#[tokio::test]
async fn removed_replicas_are_no_longer_needed() -> Tested {
    let (configuration, network) = (Configuration::of(5), Local::new());
    let start = |me, memory| {
        let node = Node::start(configuration, me, Sum::default(), memory, network.node(me));
        node.map_err(Box::<dyn Error>::from)
    };
    let mut nodes = Vec::new();
    for me in configuration.replicas() {
        let memory = Memory::new();
        storage::format(&configuration, me, &memory)?;
        nodes.push(start(me, memory)?);
    }
    let client = Client::new(configuration, 1, network.client());
    client.call([1]).await?;
    let timeout = Duration::from_secs(30);
    for lost in [4, 3] {
        nodes.pop();
        assert!(nodes[1].membership().remove(ReplicaIndex::new(lost), timeout).await);
    }
    nodes.pop();
    assert_eq!(*client.call([1]).await?, 2_u64.to_le_bytes());
    let needed = nodes[1].membership().remove(ReplicaIndex::new(0), Duration::from_secs(1)).await;
    assert!(!needed, "the last quorum was broken up");

    let (me, memory) = (ReplicaIndex::new(3), Memory::new());
    storage::format_replacement(&configuration, me, &memory)?;
    nodes.push(start(me, memory)?);
    let mut state = nodes[0].watch();
    let has_joined = state.wait_for(|state| state.members.contains(me));
    drop(tokio::time::timeout(timeout, has_joined).await??);
    assert_eq!(*client.call([1]).await?, 3_u64.to_le_bytes());
    Ok(())
}

/// Equal volumes fill up together, so a full one must not end a replica.
#[test]
fn formatted_disk_has_room_for_its_log() -> Tested {
    let (configuration, me) = (Configuration::of(3), ReplicaIndex::new(0));
    let directory = tempfile::tempdir()?;
    storage::format(&configuration, me, &Files::create(directory.path(), &configuration)?)?;
    let log = directory.path().join("log").metadata()?;
    let size = u64::from(configuration.slots) * configuration.prepare_slot_size();
    assert!(log.blocks() * 512 > size, "{} blocks", log.blocks());

    let directory = tempfile::tempdir()?;
    let mut large = configuration;
    large.slots = 1 << 18;
    large.body_size_max = 1 << 24;
    let error = Files::create(directory.path(), &large).unwrap_err().to_string();
    assert!(error.contains(" MiB are free"), "{error}");
    storage::format(&configuration, me, &Files::create(directory.path(), &configuration)?)?;
    Ok(())
}

#[tokio::test]
async fn blank_disk_halts_with_its_reason() -> Tested {
    let (configuration, me) = (Configuration::of(1), ReplicaIndex::new(0));
    let node =
        Node::start(configuration, me, Sum::default(), Memory::new(), Local::new().node(me))?;
    assert_eq!(node.ended().await, Ended::Halted(Halt::DiskLost));
    Ok(())
}

/// The disk of a replica is lost, and formatted as for a new cluster. The others can tell only if
/// their logs name the lost disk, so it is one of the two in the root.
#[tokio::test]
async fn disk_that_was_formatted_again_is_refused() -> Tested {
    let mut cluster = Cluster::format()?;
    let [first, lost, late] = [0, 1, 2].map(ReplicaIndex::new);
    for me in [first, lost] {
        cluster.nodes[me.index()] = Some(cluster.node(me).await?);
    }
    let network = TcpClient::new(cluster.configuration, &cluster.addresses)?;
    let client = Client::new(cluster.configuration, 1, network);
    client.call([1]).await?;
    let late = cluster.node(late).await?;
    drop(late.watch().wait_for(|state| state.commit.get() > 0).await?);

    cluster.stop(lost).await;
    std::fs::remove_dir_all(cluster.path(lost))?;
    let files = Files::create(cluster.path(lost), &cluster.configuration)?;
    storage::format(&cluster.configuration, lost, &files)?;
    drop(files);
    let node = cluster.node(lost).await?;
    assert_eq!(node.ended().await, Ended::Halted(Halt::UnknownDisk));
    assert_eq!(*client.call([1]).await?, 2_u64.to_le_bytes());
    Ok(())
}

/// An address of one cluster belongs to another one by now. Neither replicas nor clients mix them
/// up.
#[tokio::test(flavor = "multi_thread")]
async fn clusters_with_mixed_addresses_stay_apart() -> Tested {
    let [mut one, two] = [Cluster::start().await?, Cluster::start().await?];
    let sum = |cluster: &Cluster| {
        let network = TcpClient::new(cluster.configuration, &cluster.addresses);
        network.map(|network| Client::new(cluster.configuration, 2, network))
    };
    let (first, second) = (sum(&one)?, sum(&two)?);
    assert_eq!(*first.call([1]).await?, 1_u64.to_le_bytes());
    assert_eq!(*second.call([100]).await?, 100_u64.to_le_bytes());
    one.addresses[2].clone_from(&two.addresses[2]);
    for replica in one.configuration.replicas() {
        one.stop(replica).await;
    }
    for replica in one.configuration.replicas().take(2) {
        one.nodes[replica.index()] = Some(one.node(replica).await?);
    }
    let again = sum(&one)?;
    assert_eq!(*again.call([1]).await?, 2_u64.to_le_bytes());
    // Without a majority, nothing comes from the other cluster either.
    one.stop(ReplicaIndex::new(0)).await;
    let alone = tokio::time::timeout(Duration::from_secs(1), sum(&one)?.read([1])).await;
    assert!(alone.is_err(), "another cluster has answered");
    assert_eq!(*second.call([100]).await?, 200_u64.to_le_bytes());
    Ok(())
}

/// Loses each message with the log of a view, so that a root stays with the replica that made it.
struct LosesStartView(LocalNode);

impl Transport for LosesStartView {
    fn start(&mut self, inbox: Inbox) -> std::io::Result<()> {
        self.0.start(inbox)
    }

    fn send(&mut self, to: ReplicaIndex, message: Message) {
        if !matches!(message.command, Command::StartView(_)) {
            self.0.send(to, message);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_with_an_abandoned_root_joins_the_cluster_of_the_others() -> Tested {
    let (mut cluster, local) = (Cluster::format()?, Local::new());
    let configuration = cluster.configuration;
    let [first, second, third] = [0, 1, 2].map(ReplicaIndex::new);
    for me in [first, second] {
        let files = Files::open(cluster.path(me), &configuration)?;
        let network = LosesStartView(local.node(me));
        let node = Node::start(configuration, me, Sum::default(), files, network)?;
        cluster.nodes[me.index()] = Some(node);
    }
    let mut state = cluster.nodes[0].as_ref().ok_or("r0 runs")?.watch();
    let abandoned = state.wait_for(|state| state.is_primary).await?.cluster;
    cluster.stop(second).await;
    cluster.stop(first).await;

    for me in [second, third] {
        cluster.nodes[me.index()] = Some(cluster.node(me).await?);
    }
    let network = || TcpClient::new(configuration, &cluster.addresses);
    assert_eq!(*Client::new(configuration, 1, network()?).call([1]).await?, 1_u64.to_le_bytes());

    let node = cluster.node(first).await?;
    let (client, mut state) = (Client::of_node(&node, configuration, 1, network()?), node.watch());
    let joined = async {
        drop(state.wait_for(|state| state.votes && state.commit.get() > 1).await?);
        assert_eq!(*client.call([2]).await?, 3_u64.to_le_bytes());
        Ok(())
    };
    let joined = tokio::time::timeout(Duration::from_secs(60), joined).await;
    joined.map_err(|_| format!("r0 had {abandoned}, and has {:?}", node.state()))?
}
