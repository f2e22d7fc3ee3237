//! Three replicas of a sum, with files and TCP, and a client that calls them.
//!
//! ```text
//! cargo run -p vsr-node --example sum
//! ```

use vsr_node::storage::{self, Files};
use vsr_node::transport::{Tcp, TcpClient};
use vsr_node::vsr_core::{configuration::Configuration, state_machine::StateMachine};
use vsr_node::{Client, Node};

#[derive(Default)]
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
        nodes.push(Node::start(configuration, me, Sum::default(), files, tcp)?);
    }
    let client = Client::new(configuration, 1, TcpClient::new(configuration, &addresses)?);
    for number in 1..=10 {
        let sum = client.call([number]).await?;
        assert_eq!(*sum, (1..=u64::from(number)).sum::<u64>().to_le_bytes());
    }
    Ok(())
}
