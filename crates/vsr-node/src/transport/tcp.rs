//! TCP between replicas, and between clients and replicas.
//!
//! Each replica opens a connection to every other one, and only sends on it. So each pair has two
//! connections, and none must be shared or chosen. A client sends and receives on one connection to
//! each replica.

mod greeting;
mod link;
mod stream;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::timeout;
use vsr_core::configuration::Configuration;
use vsr_core::message::{ClientMessage, Message, Request};
use vsr_core::number::{ClusterId, ReplicaIndex};
use vsr_core::wire::{self, Frame};

use super::security::{Caller, Stream};
use super::{Inbox, ReplyPath, Security, Tls, Transport};
use crate::Level;
use crate::client::{ClientTransport, Replies};
use greeting::{GREETING_SIZE, Greeting, Refusal, TLS_HANDSHAKE, answer};
use stream::{Outbox, frame_size_max, outbox};

/// The time that a caller has for its greeting.
const GREETING_TIME: Duration = Duration::from_secs(5);

/// The options of [`Tcp`] and [`TcpClient`]. By default, the level is 1, and all addresses must be
/// on loopback.
#[derive(Clone, Debug, Default)]
pub struct TcpOptions {
    /// The level of this process.
    pub level: Level,
    /// The protection of all connections.
    pub security: Security,
}

/// The connections of a replica. Its methods need a tokio runtime.
#[derive(Debug)]
pub struct Tcp {
    configuration: Configuration,
    me: ReplicaIndex,
    addresses: Vec<String>,
    options: TcpOptions,
    listener: Option<TcpListener>,
    peers: Vec<Peer>,
    tasks: JoinSet<()>,
    runtime: Option<Handle>,
}

/// The connections of a client. Its methods need a tokio runtime.
#[derive(Debug)]
pub struct TcpClient {
    configuration: Configuration,
    addresses: Vec<String>,
    options: TcpOptions,
    peers: Vec<Peer>,
    tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Peer {
    outbox: Outbox,
    /// The frames since the last flush.
    frames: Vec<u8>,
}

impl Tcp {
    /// Listens at the address of replica `me`. `addresses` has one `host:port` for each replica.
    ///
    /// # Errors
    ///
    /// When the number of addresses is wrong, one is not on loopback, or the port is in use.
    pub async fn bind(
        configuration: Configuration,
        me: ReplicaIndex,
        addresses: &[String],
    ) -> io::Result<Self> {
        Self::bind_with(configuration, me, addresses, TcpOptions::default()).await
    }

    /// As [`Tcp::bind`], with the level and the security of all connections.
    ///
    /// # Errors
    ///
    /// When the number of addresses is wrong, the [`Security`] does not allow them, the certificate
    /// is not valid for this replica, or the port is in use.
    pub async fn bind_with(
        configuration: Configuration,
        me: ReplicaIndex,
        addresses: &[String],
        options: TcpOptions,
    ) -> io::Result<Self> {
        check_count(&configuration, addresses)?;
        options.security.check(addresses)?;
        let address = addresses.get(me.index()).ok_or(io::ErrorKind::InvalidInput)?;
        if let Some(tls) = options.security.tls() {
            tls.check_node(address)?;
        }
        let listener = TcpListener::bind(address).await.map_err(|error| {
            io::Error::new(error.kind(), format!("{me} cannot listen at {address}: {error}"))
        })?;
        Ok(Self {
            configuration,
            me,
            addresses: addresses.to_vec(),
            options,
            listener: Some(listener),
            peers: Vec::new(),
            tasks: JoinSet::new(),
            runtime: None,
        })
    }
}

impl Drop for Tcp {
    /// Closes all connections. The port is free when a replica has stopped.
    fn drop(&mut self) {
        let is_in_task = Handle::try_current().is_ok();
        if let Some(runtime) = self.runtime.take().filter(|_| !is_in_task) {
            runtime.block_on(self.tasks.shutdown());
        }
    }
}

impl Transport for Tcp {
    fn start(&mut self, inbox: Inbox) -> io::Result<()> {
        self.runtime = Some(Handle::current());
        for (to, address) in self.configuration.replicas().zip(&self.addresses) {
            let (outbox, outgoing) = outbox();
            self.peers.push(Peer { outbox, frames: Vec::new() });
            if to != self.me {
                let from = Some((self.me, inbox.clone()));
                let (configuration, address) = (self.configuration, address.clone());
                let options = self.options.clone();
                let link = link::Link { to, address, configuration, from, outgoing, options };
                self.tasks.spawn(link.run(0, |_| Ok(())));
            }
        }
        let listener = self.listener.take().ok_or(io::ErrorKind::NotConnected)?;
        let host = Host {
            configuration: self.configuration,
            me: self.me,
            addresses: self.addresses.as_slice().into(),
            inbox,
            options: self.options.clone(),
        };
        self.tasks.spawn(host.accept(listener));
        for expiry in self.options.security.tls().into_iter().flat_map(Tls::expiries) {
            self.tasks.spawn(expiry.clone().watch());
        }
        Ok(())
    }

    fn send(&mut self, to: ReplicaIndex, message: Message) {
        wire::encode(&Frame::Message(message), &mut self.peers[to.index()].frames);
    }

    fn flush(&mut self) {
        self.peers.iter_mut().for_each(Peer::flush);
    }
}

impl TcpClient {
    /// A client of the cluster. `addresses` has one `host:port` for each replica.
    ///
    /// # Errors
    ///
    /// When the number of addresses is wrong, or one is not on loopback.
    pub fn new(configuration: Configuration, addresses: &[String]) -> io::Result<Self> {
        Self::new_with(configuration, addresses, TcpOptions::default())
    }

    /// As [`TcpClient::new`], with the level and the security of all connections.
    ///
    /// # Errors
    ///
    /// When the number of addresses is wrong, or the [`Security`] does not allow them.
    pub fn new_with(
        configuration: Configuration,
        addresses: &[String],
        options: TcpOptions,
    ) -> io::Result<Self> {
        check_count(&configuration, addresses)?;
        options.security.check(addresses)?;
        let addresses = addresses.to_vec();
        Ok(Self { configuration, addresses, options, peers: Vec::new(), tasks: JoinSet::new() })
    }

    /// Whether `replica` responds within a second, and its program knows this
    /// [`Level`]. The question changes nothing.
    pub async fn knows_level(&self, replica: ReplicaIndex, level: u8) -> bool {
        let Some(address) = self.addresses.get(replica.index()) else { return false };
        let greeting = Greeting::new(&self.configuration, None, replica, level.max(1));
        let greeted = link::greet(&self.options, address, greeting).await;
        matches!(greeted, Ok((_, None | Some(Refusal::NotUpgraded), _)))
    }
}

impl ClientTransport for TcpClient {
    fn start(&mut self, replies: Replies) {
        let size_max = frame_size_max(&self.configuration);
        for (to, address) in self.configuration.replicas().zip(&self.addresses) {
            let (outbox, outgoing) = outbox();
            self.peers.push(Peer { outbox, frames: Vec::new() });
            let (configuration, address) = (self.configuration, address.clone());
            let options = self.options.clone();
            let link = link::Link { to, address, configuration, from: None, outgoing, options };
            let replies = replies.clone();
            self.tasks.spawn(link.run(size_max, move |frame| match frame {
                Frame::ClientMessage(message) => {
                    replies.send(message).map_err(|_| io::ErrorKind::BrokenPipe.into())
                }
                Frame::Message(_) | Frame::Request(_) => Err(io::ErrorKind::InvalidData.into()),
            }));
        }
    }

    fn send(&mut self, to: ReplicaIndex, request: Arc<Request>) {
        let peer = &mut self.peers[to.index()];
        wire::encode(&Frame::Request(request), &mut peer.frames);
        peer.flush();
    }
}

impl Peer {
    fn flush(&mut self) {
        if !self.frames.is_empty() {
            self.outbox.send(std::mem::take(&mut self.frames));
        }
    }
}

fn check_count(configuration: &Configuration, addresses: &[String]) -> io::Result<()> {
    let (count, expected) = (addresses.len(), configuration.replica_count);
    if count == usize::from(expected) {
        return Ok(());
    }
    let message = format!("{count} addresses for a cluster of {expected} replicas");
    Err(io::Error::new(io::ErrorKind::InvalidInput, message))
}

/// Accepts connections for a replica.
#[derive(Clone, Debug)]
struct Host {
    configuration: Configuration,
    me: ReplicaIndex,
    addresses: Arc<[String]>,
    inbox: Inbox,
    options: TcpOptions,
}

impl Host {
    async fn accept(self, listener: TcpListener) {
        let mut callers = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((stream, address)) => {
                    let host = self.clone();
                    callers.spawn(async move {
                        if let Err(error) = host.serve(stream, address).await {
                            tracing::warn!(%address, %error, "closed a connection");
                        }
                    });
                }
                Err(error) => {
                    // Usually there are too many open files.
                    tracing::error!(%error, "cannot accept a connection");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
            while callers.try_join_next().is_some() {}
        }
    }

    async fn serve(self, stream: TcpStream, address: SocketAddr) -> io::Result<()> {
        stream::tune(&stream)?;
        let mut bytes = [0; GREETING_SIZE];
        if timeout(GREETING_TIME, stream.peek(&mut bytes)).await?? == 0 {
            // A health check connects and sends nothing.
            return Ok(());
        }
        let (mut stream, caller) = timeout(GREETING_TIME, self.secure(stream, bytes[0])).await??;
        timeout(GREETING_TIME, stream.read_exact(&mut bytes)).await??;
        let greeting = Greeting::decode(&bytes)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "an unknown protocol"))?;
        let ours = self.inbox.cluster();
        let refusal = match caller {
            Caller::Client if !greeting.is_of_client() => Some(Refusal::NotANode),
            Caller::Client | Caller::Node => self.admit(&greeting, ours)?,
        };
        stream.write_all(&answer(refusal, ours)).await?;
        stream.flush().await?;
        if refusal == Some(Refusal::NotUpgraded) && greeting.from.is_none() {
            // The client has asked `knows_level`, or it is ahead of the upgrade by a moment.
            return Ok(());
        }
        if let Some(refusal) = refusal {
            let (from, theirs) = (greeting.from, greeting.cluster);
            tracing::error!(%address, ?from, %theirs, %ours, "refused a connection: {refusal}");
            return Ok(());
        }
        let size_max = frame_size_max(&self.configuration);
        let (reader, writer) = tokio::io::split(stream);
        let inbox = &self.inbox;
        if greeting.from.is_some() {
            let reading = stream::read(reader, size_max, |frame| match frame {
                Frame::Message(message) => {
                    inbox.message(message);
                    Ok(())
                }
                Frame::Request(_) | Frame::ClientMessage(_) => {
                    Err(io::ErrorKind::InvalidData.into())
                }
            });
            return tokio::select! {
                read = reading => read,
                () = self.options.level.exceeds(greeting.level) => Ok(()),
                () = self.becomes_foreign(&greeting, ours) => Ok(()),
            };
        }
        let (outbox, mut outgoing) = outbox();
        let back: Arc<dyn ReplyPath> = Arc::new(outbox);
        let reading = stream::read(reader, size_max, |frame| match frame {
            Frame::Request(request) => {
                inbox.request(request, Arc::clone(&back));
                Ok(())
            }
            Frame::Message(_) | Frame::ClientMessage(_) => Err(io::ErrorKind::InvalidData.into()),
        });
        tokio::select! {
            read = reading => read,
            written = outgoing.write(writer, || true) => written,
        }
    }

    /// Performs the TLS handshake, if this replica uses TLS. `first` is the caller's first byte.
    async fn secure(&self, stream: TcpStream, first: u8) -> io::Result<(Box<dyn Stream>, Caller)> {
        match self.options.security.tls() {
            Some(tls) => tls.accept(&self.addresses, stream).await,
            None if first == TLS_HANDSHAKE => {
                let text = "the caller uses TLS, and this process runs without TLS";
                Err(io::Error::new(io::ErrorKind::InvalidData, text))
            }
            None => Ok((Box::new(stream), Caller::Node)),
        }
    }

    /// Waits until this replica, whose cluster was `ours`, finds that it has another one than the
    /// caller. The caller learns that from the answer to its next greeting.
    async fn becomes_foreign(&self, greeting: &Greeting, ours: ClusterId) {
        self.inbox.cluster_changed(ours).await;
        if greeting.cluster.is_none() || greeting.cluster == self.inbox.cluster() {
            std::future::pending::<()>().await;
        }
    }

    /// Why the replica refuses a caller, if it does. It adopts a higher level from a replica of its
    /// cluster.
    fn admit(&self, greeting: &Greeting, ours: ClusterId) -> io::Result<Option<Refusal>> {
        // Before the start, the own cluster is unknown, and every caller seems to belong to it.
        let has_started = self.inbox.has_started() && self.inbox.cluster() == ours;
        let is_member = has_started && !greeting.cluster.is_none();
        let clusters = (ours, self.inbox.ancestor());
        if let Some(refusal) = greeting.refusal(&self.configuration, clusters, self.me) {
            return Ok(Some(refusal));
        }
        let level = &self.options.level;
        if is_member && level.get() < greeting.level && greeting.level <= level.newest() {
            level.raise(greeting.level)?;
            tracing::info!(level = greeting.level, "adopted the level of the cluster");
        }
        Ok(greeting.refusal_of_level(level.get(), level.newest()))
    }
}

impl ReplyPath for Outbox {
    fn send(&self, message: ClientMessage) {
        let mut frame = Vec::new();
        wire::encode(&Frame::ClientMessage(message), &mut frame);
        Self::send(self, frame);
    }

    fn is_closed(&self) -> bool {
        Self::is_closed(self)
    }
}
