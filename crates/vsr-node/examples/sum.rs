//! Three replicas of a sum, with files and TCP, and a client that calls them.
//!
//! ```text
//! cargo run -p vsr-node --example sum
//! ```

use vsr_node::storage::{self, Files};
use vsr_node::transport::{Tcp, TcpClient};
use vsr_node::typed::{Typed, TypedClient};
use vsr_node::vsr_core::configuration::Configuration;
use vsr_node::{Client, Node, Service};

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Sum(u64);

impl Service for Sum {
    type Operation = u64;
    type Reply = u64;

    fn apply(&mut self, number: u64) -> u64 {
        self.0 += number;
        self.0
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let addresses = ["127.0.0.1:7100", "127.0.0.1:7101", "127.0.0.1:7102"].map(str::to_owned);
    let configuration = Configuration::of(3);
    let mut nodes = Vec::new();
    for me in configuration.replicas() {
        let files = Files::create(directory.path().join(me.to_string()), &configuration)?;
        storage::format(&configuration, me, &files)?;
        let tcp = Tcp::bind(configuration, me, &addresses).await?;
        nodes.push(Node::start(configuration, me, Typed(Sum::default()), files, tcp)?);
    }
    let client = Client::new(configuration, 1, TcpClient::new(configuration, &addresses)?);
    let client = TypedClient::<Sum>::new(client);
    for number in 1..=10 {
        assert_eq!(client.call(number).await?, (1..=number).sum::<u64>());
    }
    Ok(())
}
