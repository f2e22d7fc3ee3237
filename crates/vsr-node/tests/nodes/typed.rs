//! A typed service in a cluster in memory.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use vsr_node::vsr_core::configuration::Configuration;
use vsr_node::{LocalCluster, Service, StartError};

type Tested = Result<(), Box<dyn std::error::Error>>;

/// Counts the visits of each cell.
#[derive(Default, Serialize, Deserialize)]
struct Grid(BTreeMap<(u8, u8), u64>);

impl Service for Grid {
    type Operation = (u8, u8);
    type Reply = u64;

    fn apply(&mut self, cell: (u8, u8)) -> u64 {
        let visits = self.0.entry(cell).or_default();
        *visits += 1;
        *visits
    }
}

#[tokio::test]
async fn state_survives_restarts_and_the_loss_of_each_disk() -> Tested {
    let mut cluster = LocalCluster::<Grid>::start(3)?;
    let client = cluster.client();
    // The log wraps around, so recovery needs a snapshot.
    let visits = u64::from(Configuration::of(3).slots) + 1;
    for visit in 1..=visits {
        assert_eq!(client.call((1, 2)).await?, visit);
    }
    for replica in 0..3 {
        cluster.restart(replica).await?;
    }
    assert_eq!(client.call((1, 2)).await?, visits + 1);
    for replica in 0..3 {
        cluster.replace(replica).await?;
    }
    assert_eq!(client.call((1, 2)).await?, visits + 2);
    Ok(())
}

#[tokio::test]
async fn wrong_numbers_of_replicas_are_errors() -> Tested {
    for count in [0, 200] {
        assert!(matches!(LocalCluster::<Grid>::start(count), Err(StartError::Configuration(_))));
    }
    let restarted = LocalCluster::<Grid>::start(1)?.restart(200).await;
    assert!(matches!(restarted, Err(StartError::NoSuchReplica(200, 1))));
    Ok(())
}
