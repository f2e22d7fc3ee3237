//! The keys and values. They are in memory, and their snapshots in a file.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::{Answer, Operation, Types, files};

const PATH: &str = "snapshot";

pub type Snapshot = SnapshotOf<Types, State>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct State {
    last: Option<LogIdOf<Types>>,
    members: StoredMembershipOf<Types>,
    values: BTreeMap<String, String>,
}

impl State {
    pub fn into_snapshot(self) -> Snapshot {
        let meta = SnapshotMetaOf::<Types> {
            last_log_id: self.last,
            last_membership: self.members.clone(),
        };
        Snapshot { meta, snapshot: self }
    }

    async fn save(&self) -> io::Result<()> {
        files::replace(PATH, &serde_json::to_vec(self)?).await.map(drop)
    }

    fn execute(&mut self, operation: Operation) -> Answer {
        match operation {
            Operation::Put(key, value) => self.values.insert(key, value).and(None),
            Operation::Get(key) => self.values.get(&key).cloned(),
        }
    }
}

#[derive(Clone, Default)]
pub struct Store(Arc<Mutex<State>>);

impl Store {
    pub async fn get(&self, key: &str) -> Answer {
        self.0.lock().await.values.get(key).cloned()
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotData = State;
    type SnapshotBuilder = State;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let state = self.0.lock().await;
        Ok((state.last, state.members.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut state = self.0.lock().await;
            state.last = Some(entry.log_id);
            let answer = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(operation) => state.execute(operation),
                EntryPayload::Membership(members) => {
                    state.members = StoredMembershipOf::<Types>::new(state.last, members);
                    None
                }
            };
            if let Some(responder) = responder {
                responder.send(answer);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> State {
        self.0.lock().await.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, new: State) -> io::Result<()> {
        new.save().await?;
        *self.0.lock().await = new;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let bytes = files::read(PATH).await?;
        if bytes.is_empty() {
            return Ok(None);
        }
        Ok(Some(serde_json::from_slice::<State>(&bytes)?.into_snapshot()))
    }
}

impl RaftSnapshotBuilder<Types> for State {
    type SnapshotData = Self;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        self.save().await?;
        Ok(self.clone().into_snapshot())
    }
}
