//! `Node::open` creates files only when it is told to, and never over those of a replica.

use std::error::Error;

use serde::{Deserialize, Serialize};
use test_ports::Ports;
use vsr_node::typed::TypedClient;
use vsr_node::vsr_core::io::Status;
use vsr_node::{Node, Service, Start, StartError};

type Tested = Result<(), Box<dyn Error>>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Sum(pub(crate) u64);

impl Service for Sum {
    type Operation = u64;
    type Reply = u64;

    fn apply(&mut self, number: u64) -> u64 {
        self.0 += number;
        self.0
    }
}

pub(crate) fn addresses(ports: &Ports, count: usize) -> Vec<String> {
    ports.numbers().take(count).map(|port| format!("127.0.0.1:{port}")).collect()
}

#[tokio::test]
async fn refused_start_creates_no_files() -> Tested {
    let ports = Ports::reserve()?;
    let parent = tempfile::tempdir()?;
    let one = addresses(&ports, 1);
    let none = addresses(&ports, 0);
    let missing = parent.path().join("data");

    for directory in [parent.path(), &missing] {
        let opened = Node::open(directory, Start::Restart, 0, &one, Sum(0)).await;
        assert!(matches!(opened, Err(StartError::NoFiles(_))), "{opened:?}");
    }
    let opened = Node::open(&missing, Start::Replacement, 0, &one, Sum(0)).await;
    assert!(matches!(opened, Err(StartError::NoPeers)), "{opened:?}");
    let opened = Node::open(&missing, Start::NewCluster, 1, &one, Sum(0)).await;
    assert!(matches!(opened, Err(StartError::NoSuchReplica(1, 1))), "{opened:?}");
    let opened = Node::open(&missing, Start::NewCluster, 0, &none, Sum(0)).await;
    assert!(matches!(opened, Err(StartError::Configuration(_))), "{opened:?}");
    let _occupied = std::net::TcpListener::bind(&one[0])?;
    let opened = Node::open(&missing, Start::NewCluster, 0, &one, Sum(0)).await;
    assert!(matches!(opened, Err(StartError::System(_))), "{opened:?}");

    assert_eq!(std::fs::read_dir(parent.path())?.count(), 0);
    Ok(())
}

#[tokio::test]
async fn new_cluster_does_not_overwrite_a_replica() -> Tested {
    let ports = Ports::reserve()?;
    let directory = tempfile::tempdir()?;
    let addresses = addresses(&ports, 1);
    let open = |start| Node::open(directory.path(), start, 0, &addresses, Sum(0));
    let client = TypedClient::<Sum>::connect(&addresses)?;

    let node = open(Start::NewCluster).await?;
    assert_eq!(client.call(5).await?, 5);
    node.stop().await;

    let error = open(Start::NewCluster).await.unwrap_err();
    assert!(error.to_string().ends_with("the disk is in use by r0"), "{error}");

    let node = open(Start::Restart).await?;
    assert_eq!(client.call(5).await?, 10);
    node.stop().await;
    Ok(())
}

#[tokio::test]
async fn replacement_takes_the_place_of_a_lost_disk() -> Tested {
    let ports = Ports::reserve()?;
    let data = tempfile::tempdir()?;
    let addresses = addresses(&ports, 3);
    let open =
        |name, start, index| Node::open(data.path().join(name), start, index, &addresses, Sum(0));
    let client = TypedClient::<Sum>::connect(&addresses)?;
    let _first = open("first", Start::NewCluster, 0).await?;
    let second = open("second", Start::NewCluster, 1).await?;
    let third = open("third", Start::NewCluster, 2).await?;
    assert_eq!(client.call(5).await?, 5);
    // The cluster must know the disk that it is about to lose.
    for node in [&second, &third] {
        node.watch().wait_for(|state| state.status == Status::Normal && state.votes).await?;
    }

    third.stop().await;
    let third = open("empty", Start::Replacement, 2).await?;
    third.watch().wait_for(|state| state.status == Status::Normal && state.votes).await?;

    // The majority now includes the new disk.
    second.stop().await;
    assert_eq!(client.call(5).await?, 10);
    Ok(())
}
