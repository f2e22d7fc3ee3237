use vsr_node::{Node, Service, Start, typed::TypedClient};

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
    let addresses = ["10.0.0.1:7100", "10.0.0.2:7100", "10.0.0.3:7100"];
    // Each later start needs `Start::Restart`.
    let node = Node::open("data", Start::NewCluster, 0, &addresses, Sum::default()).await?;
    let client = TypedClient::<Sum>::connect(&addresses)?;
    println!("the sum is {}", client.call(5).await?);
    Err(node.ended().await.into())
}
