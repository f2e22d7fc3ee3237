//! A connection to a replica, which is opened again when it breaks.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use vsr_core::configuration::Configuration;
use vsr_core::number::{ClusterId, ReplicaIndex};
use vsr_core::wire::Frame;

use super::TcpOptions;
use super::greeting::{ANSWER_SIZE, Greeting, Refusal, TLS_ALERT, decode_answer};
use super::stream::{self, Outgoing};
use crate::inbox::{Greeted, Inbox};
use crate::transport::security::Stream;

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
        let inbox = self.from.as_ref().map(|(_, inbox)| inbox.clone());
        let own = || (shared.get(), inbox.as_ref().map_or(ClusterId::NONE, Inbox::cluster));
        // A greeting is valid until the level or the cluster that it names has changed.
        let outdated = async |level, cluster| {
            let Some(inbox) = &inbox else { return shared.exceeds(level).await };
            tokio::select! {
                () = shared.exceeds(level) => {}
                () = inbox.cluster_changed(cluster) => {}
            }
        };
        let mut pause = PAUSE_MIN;
        let mut reported = Vec::new();
        loop {
            let (level, cluster) = own();
            let error = match self.connect(level, cluster).await {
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
                        () = outdated(level, cluster) => Ok(()),
                    };
                    ended.err().unwrap_or_else(|| io::ErrorKind::ConnectionReset.into())
                }
                Err(error) => error,
            };
            if own() != (level, cluster) {
                continue;
            }
            if !reported.contains(&error.kind()) {
                tracing::warn!(%to, address, %error, "not connected");
                reported.push(error.kind());
            }
            let is_refused = error.kind() == io::ErrorKind::PermissionDenied;
            let wait = if is_refused { REFUSED_PAUSE } else { pause };
            let _elapsed = timeout(wait, outdated(level, cluster)).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    async fn connect(&self, level: u8, ours: ClusterId) -> io::Result<Box<dyn Stream>> {
        let from = self.from.as_ref().map(|(replica, _)| (*replica, ours));
        let greeting = Greeting::new(&self.configuration, from, self.to, level);
        let note = |answer| self.from.iter().for_each(|(_, it)| it.greeted(self.to, ours, answer));
        let (stream, refusal, theirs) = match greet(&self.options, &self.address, greeting).await {
            Ok(greeted) => greeted,
            // The handshake has failed.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                note(Greeted::Refused);
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, error));
            }
            Err(error) => {
                note(Greeted::Unreachable);
                return Err(error);
            }
        };
        let Some(refusal) = refusal else {
            note(Greeted::Accepted);
            return Ok(stream);
        };
        let is_foreign = matches!(refusal, Refusal::OtherCluster | Refusal::Superseded);
        note(if is_foreign { Greeted::OtherCluster(theirs) } else { Greeted::Refused });
        if let (Some((_, inbox)), Refusal::Superseded) = (&self.from, refusal) {
            inbox.superseded(theirs);
        }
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
        let mut stream = match options.security.tls() {
            Some(tls) => tls.connect(address, stream).await?,
            None => Box::new(stream),
        };
        stream.write_all(&greeting.encode()).await?;
        stream.flush().await?;
        let mut answer = [0; ANSWER_SIZE];
        answer[0] = stream.read_u8().await?;
        if answer[0] == TLS_ALERT {
            let text = "it requires TLS, and this process runs without TLS";
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        stream.read_exact(&mut answer[1..]).await?;
        let (refusal, theirs) = decode_answer(answer);
        Ok((stream, refusal, theirs))
    };
    timeout(CONNECT_TIME, greeted).await?
}
