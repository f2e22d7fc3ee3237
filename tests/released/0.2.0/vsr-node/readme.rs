use std::collections::BTreeMap;
use vsr_node::{LocalCluster, Service};

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Store(BTreeMap<String, u64>);

impl Service for Store {
    type Operation = (String, u64);
    type Reply = Option<u64>;

    /// Sets a key, and returns its previous value.
    fn apply(&mut self, (key, value): (String, u64)) -> Option<u64> {
        self.0.insert(key, value)
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut cluster = LocalCluster::<Store>::start(3)?;
    let client = cluster.client();
    client.call(("x".into(), 1)).await?;
    cluster.restart(0).await?; // The primary recovers from its disk.
    cluster.replace(1).await?; // This replica loses its disk, and recovers from the others.
    assert_eq!(client.call(("x".into(), 2)).await?, Some(1));
    Ok(())
}
