//! A service whose types change neither loses an operation nor executes a rejected one.

use std::error::Error;
use std::path::Path;

use serde::{Deserialize, Serialize};
use test_ports::Ports;
use tokio::task::JoinSet;
use vsr_node::transport::TcpClient;
use vsr_node::typed::{TypedClient, TypedError};
use vsr_node::vsr_core::configuration::Configuration;
use vsr_node::vsr_core::io::Halt;
use vsr_node::{Client, Ended, Node, Service, Start, StartError};

use crate::open::{Sum, addresses};

type Tested = Result<(), Box<dyn Error>>;

/// A version of [`Sum`] whose operations have two numbers. Neither version can decode the
/// operations of the other one.
#[derive(Serialize, Deserialize)]
struct Products(u64);

impl Service for Products {
    type Operation = (u8, u8);
    type Reply = u64;

    fn apply(&mut self, (left, right): (u8, u8)) -> u64 {
        self.0 += u64::from(left) * u64::from(right);
        self.0
    }
}

async fn open(
    parent: &Path,
    start: Start,
    index: u8,
    addresses: &[String],
    service: impl Service + Send + 'static,
) -> Result<Node, StartError> {
    Node::open(parent.join(index.to_string()), start, index, addresses, service).await
}

#[tokio::test]
async fn node_stops_at_a_stored_operation_that_it_cannot_decode() -> Tested {
    let (ports, parent) = (Ports::reserve()?, tempfile::tempdir()?);
    let (addresses, parent) = (addresses(&ports, 1), parent.path());
    let node = open(parent, Start::NewCluster, 0, &addresses, Sum(0)).await?;
    let client = TypedClient::<Sum>::connect(&addresses)?;
    assert_eq!(client.call(5).await?, 5);
    node.stop().await;

    let node = open(parent, Start::Restart, 0, &addresses, Products(0)).await?;
    let changed = TypedClient::<Products>::connect(&addresses)?;
    tokio::select! {
        ended = node.ended() => assert_eq!(ended, Ended::Halted(Halt::Undecodable)),
        reply = changed.call((0, 0)) => panic!("the node has skipped an operation: {reply:?}"),
    }
    node.stop().await;

    let _node = open(parent, Start::Restart, 0, &addresses, Sum(0)).await?;
    assert_eq!(client.call(1).await?, 6);
    Ok(())
}

#[tokio::test]
async fn rejected_operation_stays_without_effect_in_a_version_that_knows_it() -> Tested {
    let (ports, parent) = (Ports::reserve()?, tempfile::tempdir()?);
    let (addresses, parent) = (addresses(&ports, 1), parent.path());
    let node = open(parent, Start::NewCluster, 0, &addresses, Sum(0)).await?;
    let client = TypedClient::<Products>::connect(&addresses)?;
    assert_eq!(client.call((2, 3)).await, Err(TypedError::Operation));
    node.stop().await;

    let _node = open(parent, Start::Restart, 0, &addresses, Products(0)).await?;
    assert_eq!(client.call((1, 1)).await?, 1);
    Ok(())
}

#[tokio::test]
async fn malformed_requests_among_valid_ones_stop_no_node() -> Tested {
    const SESSIONS: u64 = 30;
    const CALLS: u64 = 4 * SESSIONS;
    let (ports, parent) = (Ports::reserve()?, tempfile::tempdir()?);
    let (addresses, parent) = (addresses(&ports, 3), parent.path());
    let mut nodes = Vec::new();
    for index in 0..3 {
        nodes.push(open(parent, Start::NewCluster, index, &addresses, Sum(0)).await?);
    }

    // These are more sessions than the pipeline has room for, so requests share log entries.
    let configuration = Configuration::of(3);
    let network = TcpClient::new(configuration, &addresses)?;
    let client = Client::new(configuration, SESSIONS.try_into()?, network);
    let mut calls = JoinSet::new();
    for _ in 0..CALLS {
        let valid = TypedClient::<Sum>::new(client.clone());
        calls.spawn(async move { assert!(valid.call(1).await.is_ok()) });
        let other = TypedClient::<Products>::new(client.clone());
        calls
            .spawn(async move { assert_eq!(other.call((1, 1)).await, Err(TypedError::Operation)) });
    }
    calls.join_all().await;

    for node in nodes.drain(..) {
        node.stop().await;
    }
    for index in 0..3 {
        nodes.push(open(parent, Start::Restart, index, &addresses, Sum(0)).await?);
    }
    assert_eq!(TypedClient::<Sum>::new(client).call(0).await?, CALLS);
    Ok(())
}
