//! A small HTTP server with the metrics for Prometheus, checks for load balancers, and backups.

use std::io;
use std::time::Duration;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{interval, timeout};

use crate::backup::Source;
use crate::connection::Ends;
use crate::failed::Failed;
use crate::health::Health;

/// The time for the next bytes of a connection.
const PATIENCE: Duration = Duration::from_secs(5);

/// The size of a write.
const CHUNK_SIZE: usize = 1 << 16;

/// The rest of a longer request is ignored.
const HEAD_SIZE_MAX: u64 = 1 << 14;

/// The address for HTTP, and the metrics since it was bound.
#[derive(Debug)]
pub(crate) struct Pages {
    listener: TcpListener,
    metrics: PrometheusHandle,
}

#[derive(Clone, Debug)]
struct Page {
    metrics: PrometheusHandle,
    health: Health,
    source: Source,
}

impl Pages {
    pub(crate) async fn bind(address: &str) -> Result<Self, Failed> {
        let listener = TcpListener::bind(address).await.map_err(|error| {
            Failed::Other(format!("cannot listen for Prometheus at {address}: {error}"))
        })?;
        let metrics = PrometheusBuilder::new().install_recorder().map_err(Failed::other)?;
        Ok(Self { listener, metrics })
    }

    /// Serves until the task is aborted.
    pub(crate) async fn serve(self, health: Health, source: Source) {
        let Self { listener, metrics } = self;
        let page = Page { metrics: metrics.clone(), health, source };
        let mut upkeep = interval(Duration::from_secs(5));
        loop {
            tokio::select! {
                _ = upkeep.tick() => metrics.run_upkeep(),
                Ok((stream, _)) = listener.accept() => {
                    tokio::spawn(page.clone().answer(stream));
                }
            }
        }
    }
}

impl Page {
    async fn answer(self, mut stream: TcpStream) -> io::Result<()> {
        let head = timeout(PATIENCE, read_head(&mut stream)).await??;
        // The first line is `GET /readyz HTTP/1.1`.
        let mut words = head.split([' ', '\r', '\n', '?']);
        let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let is_local = Ends::of(&stream)?.is_local();
        let (status, content) = match path {
            "/" | "/metrics" => (OK, self.metrics.render()),
            "/livez" => (OK, "the node runs\n".to_owned()),
            "/readyz" if self.health.is_ready().await => (OK, "commands work\n".to_owned()),
            "/backup" if let Err(text) = self.source.access.check(password(&head), is_local) => {
                (FORBIDDEN, text.to_owned())
            }
            "/backup" => match self.source.take().await {
                Some((first, backup)) => {
                    let size = first.len() as u64 + backup.size();
                    let parts = std::iter::once(first.as_slice()).chain(backup.parts());
                    return send(&mut stream, OK, size, parts).await;
                }
                None => (UNAVAILABLE, NO_MAJORITY.to_owned()),
            },
            "/readyz" => (UNAVAILABLE, NO_MAJORITY.to_owned()),
            _ => (NOT_FOUND, "pages: /metrics /livez /readyz /backup\n".to_owned()),
        };
        let body = if method == "HEAD" { "" } else { &content };
        send(&mut stream, status, content.len() as u64, [body.as_bytes()].into_iter()).await
    }
}

/// The request line and the headers, which may arrive in several packets.
async fn read_head(stream: &mut TcpStream) -> io::Result<String> {
    let (mut head, mut stream) = (Vec::new(), stream.take(HEAD_SIZE_MAX));
    let is_whole =
        |head: &[u8]| head.windows(3).any(|end| matches!(end, b"\n\r\n" | [_, b'\n', b'\n']));
    while !is_whole(&head) && stream.read_buf(&mut head).await? > 0 {}
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// The password in the header `Authorization: Bearer PASSWORD`, or nothing.
fn password(request: &str) -> &str {
    let mut headers = request.lines().filter_map(|line| line.split_once(':'));
    let header = headers.find(|(name, _)| name.eq_ignore_ascii_case("authorization"));
    header.and_then(|(_, value)| value.trim().strip_prefix("Bearer ")).unwrap_or_default()
}

const OK: &str = "200 OK";
const FORBIDDEN: &str = "403 Forbidden";
const UNAVAILABLE: &str = "503 Service Unavailable";
const NOT_FOUND: &str = "404 Not Found";

const NO_MAJORITY: &str = "no majority of nodes responds, and commands fail\n";

/// Sends a page of `size` bytes. A receiver that stops reading loses the connection.
async fn send(
    stream: &mut TcpStream,
    status: &str,
    size: u64,
    parts: impl Iterator<Item = &[u8]>,
) -> io::Result<()> {
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4\r\n\
         Content-Length: {size}\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await?;
    for part in parts {
        for chunk in part.chunks(CHUNK_SIZE) {
            timeout(PATIENCE, stream.write_all(chunk)).await??;
        }
    }
    stream.shutdown().await
}
