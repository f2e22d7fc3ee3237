//! The log of a server: its changes as JSON, one after the other in a file.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{LogState, OptionalSend, RaftLogReader};
use serde::{Deserialize, Serialize};
use tokio::fs::File;
use tokio::sync::Mutex;

use crate::{Types, files};

const PATH: &str = "log";

type Entry = EntryOf<Types>;
type LogId = LogIdOf<Types>;
type Vote = VoteOf<Types>;

#[derive(Clone, Serialize, Deserialize)]
enum Change {
    Vote(Vote),
    Append(Entry),
    /// Removes all entries from this index on.
    Truncate(u64),
    /// Removes all entries up to this one.
    Purge(LogId),
}

#[derive(Default)]
struct Content {
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
}

impl Content {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Append(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
            Change::Truncate(index) => drop(self.entries.split_off(&index)),
            Change::Purge(last) => {
                self.entries = self.entries.split_off(&(last.index + 1));
                self.purged = Some(last);
            }
        }
    }

    /// The changes that lead to this content.
    fn changes(&self) -> Vec<Change> {
        let vote = self.vote.iter().copied().map(Change::Vote);
        let purged = self.purged.iter().copied().map(Change::Purge);
        vote.chain(purged).chain(self.entries.values().cloned().map(Change::Append)).collect()
    }
}

fn encode(changes: &[Change]) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    for change in changes {
        serde_json::to_writer(&mut bytes, change)?;
    }
    Ok(bytes)
}

#[derive(Clone)]
pub struct Log(Arc<Mutex<(Content, File)>>);

impl Log {
    pub async fn open() -> io::Result<Self> {
        let mut content = Content::default();
        let bytes = files::read(PATH).await?;
        // A crash may leave a part of the last changes, which are not valid JSON.
        let changes = serde_json::Deserializer::from_slice(&bytes).into_iter();
        changes.map_while(Result::ok).for_each(|change| content.apply(change));
        let file = files::replace(PATH, &encode(&content.changes())?).await?;
        Ok(Self(Arc::new(Mutex::new((content, file)))))
    }

    /// Returns when the changes are durable.
    async fn change(&self, changes: Vec<Change>) -> io::Result<()> {
        let (content, file) = &mut *self.0.lock().await;
        files::append(file, &encode(&changes)?).await?;
        changes.into_iter().for_each(|change| content.apply(change));
        Ok(())
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        Ok(self.0.lock().await.0.entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.0.lock().await.0.vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let content = &self.0.lock().await.0;
        let last = content.entries.values().next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: content.purged, last_log_id: last.or(content.purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.change(vec![Change::Vote(*vote)]).await
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let changes = entries.into_iter().map(Change::Append).collect();
        flushed.io_completed(self.change(changes).await);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.change(vec![Change::Truncate(last.map_or(0, |last| last.index + 1))]).await
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        let (content, file) = &mut *self.0.lock().await;
        content.apply(Change::Purge(last));
        *file = files::replace(PATH, &encode(&content.changes())?).await?;
        Ok(())
    }
}
