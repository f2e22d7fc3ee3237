//! The HTTP port: metrics for Prometheus, checks for load balancers, and backups.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{Channel, Either, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::{interval, sleep};

use crate::backup::{self, Source};
use crate::connection::Ends;
use crate::failed::Failed;
use crate::health::Health;

/// A connection ends after this time without progress. A backup may first wait for a majority.
const STALL_MAX: Duration = backup::TIMEOUT.saturating_add(Duration::from_secs(5));

/// The size of the pieces of a backup, and of the buffers of a connection.
const CHUNK_SIZE: usize = 64 << 10;

type Response = hyper::Response<Either<Full<Bytes>, Channel<Bytes>>>;

/// The address for HTTP, and the metrics since it was bound.
#[derive(Debug)]
pub(crate) struct Pages {
    listener: TcpListener,
    metrics: PrometheusHandle,
}

#[derive(Debug)]
struct Routes {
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
        let routes = Arc::new(Routes { metrics: self.metrics, health, source });
        let mut upkeep = interval(Duration::from_secs(5));
        loop {
            tokio::select! {
                _ = upkeep.tick() => routes.metrics.run_upkeep(),
                Ok((stream, _)) = self.listener.accept() => {
                    tokio::spawn(Arc::clone(&routes).serve(stream));
                }
            }
        }
    }
}

impl Routes {
    /// Answers one request.
    async fn serve(self: Arc<Self>, stream: TcpStream) -> io::Result<()> {
        let (is_local, progress) = (Ends::of(&stream)?.is_local(), Arc::new(Notify::new()));
        let service = service_fn(|request| self.answer(request, is_local, Arc::clone(&progress)));
        let mut builder = http1::Builder::new();
        builder.keep_alive(false).half_close(true).max_buf_size(CHUNK_SIZE);
        let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
        loop {
            tokio::select! {
                ended = &mut connection => return ended.map_err(io::Error::other),
                () = progress.notified() => {}
                () = sleep(STALL_MAX) => return Err(io::ErrorKind::TimedOut.into()),
            }
        }
    }

    async fn answer(
        &self,
        request: Request<Incoming>,
        is_local: bool,
        progress: Arc<Notify>,
    ) -> Result<Response, Infallible> {
        progress.notify_one();
        Ok(match request.uri().path() {
            "/" | "/metrics" => text(StatusCode::OK, self.metrics.render()),
            "/livez" => text(StatusCode::OK, "the node runs\n"),
            "/readyz" if self.health.is_ready().await => text(StatusCode::OK, "commands work\n"),
            "/readyz" => {
                text(StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", self.health.problem()))
            }
            "/backup" => match self.source.access.check(password(&request), is_local) {
                Ok(()) => self.backup(progress).await,
                Err(reason) => text(StatusCode::FORBIDDEN, reason),
            },
            _ => text(StatusCode::NOT_FOUND, "pages: /metrics /livez /readyz /backup\n"),
        })
    }

    /// Streams a backup, and reports each piece that the connection takes to `progress`.
    async fn backup(&self, progress: Arc<Notify>) -> Response {
        let Some((first, backup)) = self.source.take().await else {
            return text(StatusCode::SERVICE_UNAVAILABLE, "no majority of nodes responds\n");
        };
        let (mut sender, body) = Channel::new(1);
        let mut response = Response::new(Either::Right(body));
        response.headers_mut().insert(CONTENT_LENGTH, (first.len() as u64 + backup.size()).into());
        tokio::spawn(async move {
            for part in std::iter::once(first.as_slice()).chain(backup.parts()) {
                for chunk in part.chunks(CHUNK_SIZE) {
                    if sender.send_data(Bytes::copy_from_slice(chunk)).await.is_err() {
                        return;
                    }
                    progress.notify_one();
                }
            }
        });
        response
    }
}

/// The password in the header `Authorization: Bearer PASSWORD`, or an empty one.
fn password(request: &Request<Incoming>) -> &[u8] {
    let header = request.headers().get(AUTHORIZATION);
    header.and_then(|value| value.as_bytes().strip_prefix(b"Bearer ")).unwrap_or_default()
}

fn text(status: StatusCode, content: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Either::Left(Full::new(content.into())));
    *response.status_mut() = status;
    let kind = HeaderValue::from_static("text/plain; version=0.0.4");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
