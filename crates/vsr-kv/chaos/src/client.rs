//! A small Redis client. It shows errors of the connection as they are.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The time that clients wait for a reply. A suspended node never replies.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A healthy cluster replies within this time on any machine.
pub(crate) const REPLY_MAX: Duration = Duration::from_secs(60);

/// A connection to one node.
#[derive(Debug)]
pub struct Connection(BufReader<TcpStream>);

/// A reply of the server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// A status, such as `OK`.
    Status(String),
    /// An error message.
    Error(String),
    /// A number.
    Integer(i64),
    /// A value, or `None` if there is none.
    Value(Option<String>),
}

impl Connection {
    /// Connects to the port of a node on this machine.
    ///
    /// # Errors
    ///
    /// When nothing listens there.
    pub fn open(port: u16) -> io::Result<Self> {
        Self::open_for(port, TIMEOUT)
    }

    /// As [`Connection::open`]. The client waits for `timeout` for each reply.
    ///
    /// # Errors
    ///
    /// When nothing listens there.
    pub fn open_for(port: u16, timeout: Duration) -> io::Result<Self> {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sends a command and waits for its reply.
    ///
    /// # Errors
    ///
    /// When the connection breaks or the reply does not come. The server may have executed the
    /// command.
    pub fn call(&mut self, arguments: &[&str]) -> io::Result<Reply> {
        let mut request = format!("*{}\r\n", arguments.len());
        for argument in arguments {
            request.push_str(&format!("${}\r\n{argument}\r\n", argument.len()));
        }
        self.0.get_mut().write_all(request.as_bytes())?;
        self.reply()
    }

    fn reply(&mut self) -> io::Result<Reply> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let (sign, rest) =
            line.trim_end().split_at_checked(1).ok_or(io::ErrorKind::UnexpectedEof)?;
        let number = || rest.parse::<i64>().map_err(io::Error::other);
        Ok(match sign {
            "+" => Reply::Status(rest.to_owned()),
            "-" => Reply::Error(rest.to_owned()),
            ":" => Reply::Integer(number()?),
            "$" => match usize::try_from(number()?) {
                Ok(size) => {
                    let mut bytes = vec![0; size + 2];
                    self.0.read_exact(&mut bytes)?;
                    bytes.truncate(size);
                    Reply::Value(Some(String::from_utf8(bytes).map_err(io::Error::other)?))
                }
                Err(_) => Reply::Value(None),
            },
            _ => return Err(io::Error::other(format!("an unknown reply: {line:?}"))),
        })
    }
}
