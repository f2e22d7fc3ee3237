use vsr_node::typed::TypedClient;
use vsr_node::{Node, Service, Start};

const ADDRESSES: [&str; 3] = ["127.0.0.1:7100", "127.0.0.1:7101", "127.0.0.1:7102"];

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
    let data = tempfile::tempdir()?;
    let client = TypedClient::<Sum>::connect(&ADDRESSES)?;
    for (start, expected) in [(Start::NewCluster, 5), (Start::Restart, 10)] {
        let mut nodes = Vec::new();
        for index in 0..3 {
            let directory = data.path().join(index.to_string());
            nodes.push(Node::open(directory, start, index, &ADDRESSES, Sum::default()).await?);
        }
        assert_eq!(client.call(5).await?, expected);
        for node in nodes {
            node.stop().await;
        }
    }
    Ok(())
}
