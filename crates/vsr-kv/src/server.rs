//! The port for Redis clients: it accepts connections, and moves their bytes.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use metrics::gauge;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::client_memory::{ClientMemory, Share};
use crate::connection::{Connection, Ends, Shared};
use crate::failed::Failed;
use crate::limits::Limits;
use crate::resp::TLS_HANDSHAKE;

/// The size of a read. The commands of one read share an entry of the log.
const READ_SIZE: usize = 64 << 10;

/// The size of requests that a client may send without reading replies.
const REQUESTS_MAX: usize = 64 << 20;

/// The size of requests that a client may send without reading replies, if it has not sent its
/// password yet.
const STRANGER_REQUESTS_MAX: usize = 64 << 10;

/// The time for the TLS handshake, and then for the password.
const STRANGER_TIME: Duration = Duration::from_secs(10);

/// The time without traffic after which the system checks a connection.
const SILENCE_MAX: Duration = Duration::from_secs(300);

/// After this time, a node that stops reads no more from a client that always sends.
const STOP_READING: Duration = Duration::from_secs(1);

/// After this time, a node that stops no longer waits for a majority.
const STOP_WAITING: Duration = Duration::from_secs(3);

/// The time for a client to receive the last replies and to close the connection.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// The files that are left for the node itself and its connections to others.
const FILES_OF_NODE: u64 = 64;

pub(crate) struct Server {
    shared: Shared,
    tls: Option<TlsAcceptor>,
    clients_max: usize,
    memory: ClientMemory,
    is_stopping: watch::Sender<bool>,
}

/// The ports for clients.
#[derive(Debug)]
pub(crate) struct Listeners {
    main: TcpListener,
    sentinel: Option<TcpListener>,
}

impl Listeners {
    pub(crate) async fn bind(main: &str, sentinel: Option<&str>) -> Result<Self, Failed> {
        let sentinel = match sentinel {
            Some(address) => Some(bind(address).await?),
            None => None,
        };
        Ok(Self { main: bind(main).await?, sentinel })
    }
}

async fn bind(address: &str) -> Result<TcpListener, Failed> {
    let failed = |error| Failed::Other(format!("cannot listen for clients at {address}: {error}"));
    TcpListener::bind(address).await.map_err(failed)
}

/// Raises the limit of open files as far as allowed. Returns the number of clients that leave room
/// for connections to other nodes.
fn clients_max() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let limit = if raised.is_ok() { maximum } else { current };
    limit.map_or(usize::MAX, |limit| {
        usize::try_from(limit.saturating_sub(FILES_OF_NODE)).unwrap_or(usize::MAX)
    })
}

impl Server {
    pub(crate) fn new(shared: Shared, tls: Option<TlsAcceptor>, limits: &Limits) -> Self {
        Self {
            shared,
            tls,
            clients_max: clients_max().min(limits.clients_max as usize),
            memory: ClientMemory::new((limits.client_memory_max as usize) << 20),
            is_stopping: watch::Sender::new(false),
        }
    }

    /// Lets [`Server::accept`] end.
    pub(crate) fn stop(&self) {
        self.is_stopping.send_replace(true);
    }

    async fn stopped(&self) {
        let mut is_stopping = self.is_stopping.subscribe();
        let _never_closed = is_stopping.wait_for(|is_stopping| *is_stopping).await.is_ok();
    }

    /// Accepts connections until the server stops. Then it answers all commands that it has read,
    /// and closes the connections.
    pub(crate) async fn accept(self: Arc<Self>, listeners: Listeners) {
        let clients = gauge!("vsr_kv_clients");
        let (mut connections, mut count) = (JoinSet::new(), 0);
        let mut stopped = pin!(self.stopped());
        loop {
            let of_sentinel = async { Some(listeners.sentinel.as_ref()?.accept().await) };
            let (accepted, is_at_sentinel) = tokio::select! {
                accepted = listeners.main.accept() => (accepted, false),
                Some(accepted) = of_sentinel => (accepted, true),
                () = &mut stopped => break,
            };
            while connections.try_join_next().is_some() {}
            match accepted {
                Ok((mut stream, _)) if connections.len() >= self.clients_max => {
                    let refusal = stream.write_all(b"-ERR max number of clients reached\r\n");
                    let _gone = timeout(Duration::from_millis(10), refusal).await;
                }
                Ok((stream, address)) => {
                    let (server, clients) = (Arc::clone(&self), clients.clone());
                    count += 1;
                    connections.spawn(async move {
                        clients.increment(1);
                        if let Err(error) = server.open(stream, count, is_at_sentinel).await {
                            tracing::debug!(%address, %error, "a client has gone");
                        }
                        clients.decrement(1);
                    });
                }
                Err(error) => {
                    // Usually there are too many open files.
                    tracing::error!(%error, "cannot accept a client");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
        drop(listeners);
        let mut ended = pin!(async { while connections.join_next().await.is_some() {} });
        if timeout(STOP_WAITING, &mut ended).await.is_err() {
            self.shared.batcher.end();
            let _slow_clients = timeout(2 * CLOSE_MAX, ended).await;
        }
    }

    async fn open(&self, mut stream: TcpStream, id: i64, is_at_sentinel: bool) -> io::Result<()> {
        stream.set_nodelay(true)?;
        SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(SILENCE_MAX))?;
        let connection = Connection::new(&self.shared, id, Ends::of(&stream)?, is_at_sentinel);
        let (share, evicted) = self.memory.share(id);
        let served = async {
            let Some(tls) = &self.tls else {
                return self.serve(connection, share, stream.split()).await;
            };
            // The box keeps the buffers of TLS out of the tasks of other connections.
            Box::pin(async {
                let stream = timeout(STRANGER_TIME, secure(tls, stream)).await??;
                self.serve(connection, share, tokio::io::split(stream)).await
            })
            .await
        };
        tokio::select! {
            biased;
            () = evicted => Err(io::ErrorKind::OutOfMemory.into()),
            served = served => served,
        }
    }

    /// Handles requests until the client has gone.
    ///
    /// A client may send many requests before it reads a reply. So the server reads on while it
    /// writes, but handles no more requests while many replies wait.
    ///
    /// Many clients repeat a request after the end of its connection. So a server that stops ends a
    /// connection when no reply is missing. If the client always sends, the end comes between two
    /// requests, and the later ones are never executed. A node that is not ready for long ends a
    /// connection between two requests too, so that the client looks for another node.
    async fn serve(
        &self,
        mut connection: Connection<'_>,
        mut share: Share<'_>,
        (mut input, mut output): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        let (mut requests, mut is_open, mut is_ending) = (Requests::default(), true, false);
        let opened = Instant::now();
        let (mut stopped, mut lost) = (pin!(self.stopped()), pin!(self.shared.health.lost(opened)));
        let mut too_late = pin!(sleep_until(opened + STRANGER_TIME));
        let (mut is_sending, mut stopping_since) = (false, None::<Instant>);
        loop {
            let mut rest = requests.waiting();
            if !is_ending {
                is_ending = !connection.handle(&mut rest).await;
                is_ending |= stopping_since.is_some_and(|since| since.elapsed() > STOP_READING);
            }
            let waiting = if is_ending { 0 } else { rest.len() };
            requests.keep_last(waiting);
            share.set(waiting + connection.replies.len());
            is_sending |= !connection.replies.is_empty();
            if !is_sending && (is_ending || !is_open) {
                break;
            }
            let is_stranger = connection.is_stranger();
            if waiting > if is_stranger { STRANGER_REQUESTS_MAX } else { REQUESTS_MAX } {
                return Err(io::Error::other("the client reads no replies"));
            }
            let is_idle = !is_sending && waiting == 0;
            tokio::select! {
                biased;
                () = &mut too_late, if is_stranger => return Err(io::ErrorKind::TimedOut.into()),
                () = &mut lost, if !is_ending => is_ending = true,
                () = &mut stopped, if stopping_since.is_none() => {
                    stopping_since = Some(Instant::now());
                }
                sent = send(&mut output, &mut connection.replies), if is_sending => {
                    sent?;
                    is_sending = false;
                }
                read = input.read_buf(&mut requests.bytes), if is_open => is_open = read? > 0,
                // The runtime asks the system once more for bytes that have arrived.
                () = yield_now(), if is_idle && stopping_since.is_some() => break,
            }
        }
        close(input, output).await
    }
}

/// The bytes that a client has sent.
#[derive(Debug, Default)]
struct Requests {
    bytes: Vec<u8>,
    /// The number of handled bytes at the start.
    handled: usize,
}

impl Requests {
    fn waiting(&self) -> &[u8] {
        &self.bytes[self.handled..]
    }

    /// Notes that all but `waiting` bytes are handled, and makes room for a read.
    fn keep_last(&mut self, waiting: usize) {
        self.handled = self.bytes.len() - waiting;
        // A long pipeline is not moved for each reply.
        if self.handled >= waiting {
            self.bytes.drain(..std::mem::take(&mut self.handled));
            self.bytes.shrink_to(2 * (waiting + READ_SIZE));
        }
        self.bytes.reserve(READ_SIZE);
    }
}

/// Performs the TLS handshake. A client without TLS gets an error that it can read.
async fn secure(tls: &TlsAcceptor, mut stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    let mut first = [0];
    if stream.peek(&mut first).await? > 0 && first != [TLS_HANDSHAKE] {
        stream.write_all(b"-ERR this node accepts only TLS\r\n").await?;
        let (input, output) = stream.split();
        close(input, output).await?;
        return Err(io::Error::other("the client does not use TLS"));
    }
    tls.accept(stream).await
}

/// Ends a connection. If unread bytes were left, the client would lose the last reply.
async fn close(
    mut input: impl AsyncRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    output.shutdown().await?;
    let _elapsed = timeout(CLOSE_MAX, tokio::io::copy(&mut input, &mut tokio::io::sink())).await;
    Ok(())
}

/// Sends all bytes. If it is cancelled, the rest is left.
async fn send(output: &mut (impl AsyncWrite + Unpin), bytes: &mut Vec<u8>) -> io::Result<()> {
    while !bytes.is_empty() {
        let size = output.write(bytes).await?;
        bytes.drain(..size);
    }
    bytes.shrink_to(READ_SIZE);
    output.flush().await
}
