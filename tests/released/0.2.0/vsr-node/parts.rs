use vsr_node::vsr_core::{configuration::Configuration, state_machine::StateMachine};
use vsr_node::{Client, Node, storage, transport::Local};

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
        self.0 = u64::from_le_bytes(snapshot.try_into().unwrap());
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
let (configuration, network) = (Configuration::of(3), Local::new());
let mut nodes = Vec::new();
for me in configuration.replicas() {
    let disk = storage::Memory::new();
    storage::format(&configuration, me, &disk)?;
    nodes.push(Node::start(configuration, me, Sum::default(), disk, network.node(me))?);
}
let client = Client::new(configuration, 1, network.client());
assert_eq!(*client.call([5]).await?, 5_u64.to_le_bytes());
Ok(())
}
