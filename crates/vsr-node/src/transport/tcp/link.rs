//! A connection to a replica, which is opened again when it breaks.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use vsr_core::configuration::Configuration;
use vsr_core::number::{ClusterId, ReplicaIndex};
use vsr_core::wire::Frame;

use super::greeting::{ANSWER_SIZE, Greeting, Refusal, decode_answer};
use super::options::{Stream, TcpOptions};
use super::stream::{self, Outgoing};
use crate::inbox::Inbox;

/// The time for connecting and greeting.
const CONNECT_TIME: Duration = Duration::from_secs(1);

/// The pause after a failed attempt. It doubles up to the maximum.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The pause after a refusal. Only a change of the configuration helps.
const REFUSED_PAUSE: Duration = Duration::from_secs(2);

/// The connection of a replica or client to the replica `to`.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) to: ReplicaIndex,
    pub(super) address: String,
    pub(super) configuration: Configuration,
    /// The calling replica. `None` for a client.
    pub(super) from: Option<(ReplicaIndex, Inbox)>,
    pub(super) outgoing: Outgoing,
    pub(super) options: TcpOptions,
}

impl Link {
    /// Keeps the connection open until the task is aborted.
    pub(super) async fn run(
        mut self,
        size_max: u32,
        mut deliver: impl FnMut(Frame) -> io::Result<()>,
    ) {
        // The greeting of a replica names its cluster.
        while self.from.as_ref().is_some_and(|(_, inbox)| !inbox.has_started()) {
            sleep(PAUSE_MIN).await;
        }
        let (to, address) = (self.to, self.address.clone());
        let shared = self.options.level.clone();
        let mut pause = PAUSE_MIN;
        let mut reported = Vec::new();
        loop {
            let level = shared.get();
            let error = match self.connect(level).await {
                Ok(stream) => {
                    tracing::info!(%to, address, "connected");
                    (pause, reported) = (PAUSE_MIN, Vec::new());
                    // Messages for a replica that was away are useless now.
                    self.outgoing.clear();
                    let (reader, writer) = tokio::io::split(stream);
                    let ended = tokio::select! {
                        read = stream::read(reader, size_max, &mut deliver) => read,
                        // Nothing of a higher level may leave on this connection.
                        written = self.outgoing.write(writer, || shared.get() == level) => written,
                        () = shared.exceeds(level) => Ok(()),
                    };
                    ended.err().unwrap_or_else(|| io::ErrorKind::ConnectionReset.into())
                }
                Err(error) => error,
            };
            if shared.get() != level {
                continue;
            }
            if !reported.contains(&error.kind()) {
                tracing::warn!(%to, address, %error, "not connected");
                reported.push(error.kind());
            }
            let is_refused = error.kind() == io::ErrorKind::PermissionDenied;
            let wait = if is_refused { REFUSED_PAUSE } else { pause };
            let _elapsed = timeout(wait, shared.exceeds(level)).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    async fn connect(&self, level: u8) -> io::Result<Box<dyn Stream>> {
        let from = self.from.as_ref().map(|(replica, inbox)| (*replica, inbox.cluster()));
        let greeting = Greeting::new(&self.configuration, from, self.to, level);
        let (stream, refusal, theirs) = match greet(&self.options, &self.address, greeting).await {
            // The handshake has failed.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                self.from.iter().for_each(|(_, inbox)| inbox.greeted(self.to, false));
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, error));
            }
            greeted => greeted?,
        };
        if let Some((_, inbox)) = &self.from {
            inbox.greeted(self.to, refusal.is_none());
            if refusal == Some(Refusal::Superseded) {
                inbox.superseded(theirs);
            }
        }
        let Some(refusal) = refusal else { return Ok(stream) };
        let ours = from.map_or(ClusterId::NONE, |(_, cluster)| cluster);
        let message = format!(
            "{} of cluster {theirs} refuses this process of cluster {ours}: {refusal}",
            self.to
        );
        // An upgrade reaches all replicas within moments.
        let kind = if refusal == Refusal::NotUpgraded {
            io::ErrorKind::ResourceBusy
        } else {
            io::ErrorKind::PermissionDenied
        };
        Err(io::Error::new(kind, message))
    }
}

/// Calls a replica. Returns the connection, the refusal of the replica, and its cluster.
pub(super) async fn greet(
    options: &TcpOptions,
    address: &str,
    greeting: Greeting,
) -> io::Result<(Box<dyn Stream>, Option<Refusal>, ClusterId)> {
    let greeted = async {
        let stream = TcpStream::connect(address).await?;
        stream::tune(&stream)?;
        let mut stream = match &options.handshake {
            Some(handshake) => handshake.connect(address, stream).await?,
            None => Box::new(stream),
        };
        stream.write_all(&greeting.encode()).await?;
        stream.flush().await?;
        let mut answer = [0; ANSWER_SIZE];
        stream.read_exact(&mut answer).await?;
        let (refusal, theirs) = decode_answer(answer);
        Ok((stream, refusal, theirs))
    };
    timeout(CONNECT_TIME, greeted).await?
}
