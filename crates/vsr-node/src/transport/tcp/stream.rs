//! Frames on a TCP connection.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use vsr_core::configuration::Configuration;
use vsr_core::header::HEADER_SIZE;
use vsr_core::wire::{self, Frame};

/// The bytes that may wait for a slow receiver. More are lost, and the protocol sends them again.
const QUEUED_MAX: usize = 64 << 20;

/// The time after which the kernel gives up a connection that acknowledges nothing. After a
/// partition, a new connection is faster than the retransmissions of the old one.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// The number of entries in the largest message, with a margin.
const ENTRIES_MAX: u64 = 16;

/// The space for everything but entries and headers: a piece of a checkpoint, or a reply.
const REST_MAX: u64 = 16 << 20;

/// The largest frame between replicas of this configuration.
pub(super) fn frame_size_max(configuration: &Configuration) -> u32 {
    let entries = ENTRIES_MAX * configuration.prepare_slot_size();
    let headers = u64::from(configuration.slots) * HEADER_SIZE as u64;
    u32::try_from(entries + headers + REST_MAX).unwrap_or(u32::MAX)
}

/// The sending end of a connection.
#[derive(Clone, Debug)]
pub(super) struct Outbox {
    chunks: UnboundedSender<Vec<u8>>,
    queued: Arc<AtomicUsize>,
}

/// The queue of a connection.
#[derive(Debug)]
pub(super) struct Outgoing {
    chunks: UnboundedReceiver<Vec<u8>>,
    queued: Arc<AtomicUsize>,
}

pub(super) fn outbox() -> (Outbox, Outgoing) {
    let (sender, receiver) = unbounded_channel();
    let queued = Arc::default();
    (Outbox { chunks: sender, queued: Arc::clone(&queued) }, Outgoing { chunks: receiver, queued })
}

impl Outbox {
    /// Queues whole frames, or loses them if the receiver is too slow.
    pub(super) fn send(&self, frames: Vec<u8>) {
        let size = frames.len();
        if self.queued.fetch_add(size, Ordering::Relaxed) > QUEUED_MAX {
            self.queued.fetch_sub(size, Ordering::Relaxed);
        } else {
            let _gone = self.chunks.send(frames);
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.chunks.is_closed()
    }
}

impl Outgoing {
    /// Forgets everything that waits.
    pub(super) fn clear(&mut self) {
        while let Ok(chunk) = self.chunks.try_recv() {
            self.queued.fetch_sub(chunk.len(), Ordering::Relaxed);
        }
    }

    /// Writes until the connection breaks, all senders are gone, or `is_allowed` returns false. It
    /// is asked after the bytes have left the queue.
    pub(super) async fn write(
        &mut self,
        mut stream: impl AsyncWrite + Unpin,
        is_allowed: impl Fn() -> bool,
    ) -> io::Result<()> {
        while let Some(mut chunk) = self.chunks.recv().await {
            // One system call for all that waits.
            while let Ok(more) = self.chunks.try_recv() {
                chunk.extend_from_slice(&more);
            }
            self.queued.fetch_sub(chunk.len(), Ordering::Relaxed);
            if !is_allowed() {
                break;
            }
            stream.write_all(&chunk).await?;
            stream.flush().await?;
        }
        Ok(())
    }
}

/// Reads frames until the connection ends or breaks. An invalid frame breaks it.
pub(super) async fn read(
    mut stream: impl AsyncRead + Unpin,
    size_max: u32,
    mut deliver: impl FnMut(Frame) -> io::Result<()>,
) -> io::Result<()> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    let mut buffer = Vec::with_capacity(1 << 16);
    loop {
        match stream.read_buf(&mut buffer).await {
            Ok(0) => return Ok(()),
            // TLS reports the end of a process in this way.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            read => read?,
        };
        let mut start = 0;
        while let Some(size) = wire::frame_size(&buffer[start..]).map_err(invalid)? {
            if size > size_max {
                let message = format!("a frame of {size} bytes exceeds the maximum of {size_max}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, message));
            }
            let end = start + usize::try_from(size).expect("a frame fits in memory");
            let Some(frame) = buffer.get(start..end) else {
                buffer.reserve(end - buffer.len());
                break;
            };
            deliver(wire::decode(frame).map_err(invalid)?)?;
            start = end;
        }
        buffer.drain(..start);
    }
}

/// Prepares a connection for small messages and for partitions.
pub(super) fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(SILENCE_MAX))?;
    let keepalive = socket2::TcpKeepalive::new().with_time(SILENCE_MAX);
    socket.set_tcp_keepalive(&keepalive)
}
