//! The part of the Redis protocol that the comparison needs.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// A connection to a node of vsr-kv.
pub struct Redis(TcpStream, Vec<u8>);

impl Redis {
    pub async fn open(port: u16) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.set_nodelay(true)?;
        Ok(Self(stream, Vec::with_capacity(4096)))
    }

    /// Sends a command. Returns its reply, which has at least `size` bytes.
    async fn call(&mut self, arguments: &[&str], size: usize) -> io::Result<&[u8]> {
        let mut request = format!("*{}\r\n", arguments.len());
        for argument in arguments {
            request.push_str(&format!("${}\r\n{argument}\r\n", argument.len()));
        }
        self.0.write_all(request.as_bytes()).await?;
        self.1.clear();
        while self.1.len() < size || !self.1.ends_with(b"\r\n") {
            if self.0.read_buf(&mut self.1).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if self.1.starts_with(b"-") {
                return Err(io::Error::other(String::from_utf8_lossy(&self.1).into_owned()));
            }
        }
        Ok(&self.1)
    }

    pub async fn put(&mut self, key: &str, value: &str) -> io::Result<()> {
        self.call(&["SET", key, value], 5).await.map(drop)
    }

    pub async fn get(&mut self, key: &str, size: usize) -> io::Result<()> {
        self.call(&["GET", key], size).await.map(drop)
    }

    pub async fn is_leader(&mut self) -> io::Result<bool> {
        let info = self.call(&["INFO"], 100).await?;
        Ok(String::from_utf8_lossy(info).contains("\r\nprimary:1"))
    }
}
