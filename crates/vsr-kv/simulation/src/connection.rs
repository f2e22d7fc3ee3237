//! A connection to the port for Redis clients.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

/// The longest time for a connection or a reply.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A reply in version 2 of the protocol.
#[derive(Debug)]
pub(crate) enum Reply {
    /// A status, a number or a value. A missing value is empty.
    Text(String),
    Error(String),
    List(Vec<Self>),
}

impl Reply {
    pub(crate) fn text(self) -> io::Result<String> {
        match self {
            Self::Text(text) => Ok(text),
            Self::Error(error) => Err(io::Error::other(error)),
            Self::List(_) => Err(io::Error::other("a list")),
        }
    }
}

/// After an error, it is of no more use.
#[derive(Debug)]
pub(crate) struct Connection(BufReader<TcpStream>);

pub(crate) fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let address = (host, port).to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

impl Connection {
    pub(crate) fn open(host: &str) -> io::Result<Self> {
        Ok(Self(BufReader::new(connect(host, 6379)?)))
    }

    /// Sends commands at once. Their words have spaces between them, and a byte for each `char`.
    pub(crate) fn send(&mut self, commands: &[impl AsRef<str>]) -> io::Result<()> {
        let mut text = String::new();
        for command in commands {
            let words: Vec<_> = command.as_ref().split(' ').collect();
            text += &format!("*{}\r\n", words.len());
            text.extend(words.iter().map(|it| format!("${}\r\n{it}\r\n", it.chars().count())));
        }
        let bytes: Result<Vec<_>, _> = text.chars().map(u8::try_from).collect();
        self.0.get_mut().write_all(&bytes.map_err(io::Error::other)?)
    }

    pub(crate) fn receive(&mut self) -> io::Result<Reply> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").and_then(|line| line.split_at_checked(1));
        let size = |text: &str| text.parse::<usize>().map_err(io::Error::other);
        Ok(match line.ok_or(io::ErrorKind::UnexpectedEof)? {
            ("$", "-1") => Reply::Text(String::new()),
            ("$", text) => {
                let mut value = vec![0; size(text)? + 2];
                self.0.read_exact(&mut value)?;
                Reply::Text(String::from_utf8_lossy(&value[..value.len() - 2]).into_owned())
            }
            ("*", text) => {
                Reply::List((0..size(text)?).map(|_| self.receive()).collect::<Result<_, _>>()?)
            }
            ("-", error) => Reply::Error(error.to_owned()),
            (_, text) => Reply::Text(text.to_owned()),
        })
    }

    /// Sends commands, and returns the last reply.
    pub(crate) fn call(&mut self, commands: &[impl AsRef<str>]) -> io::Result<Reply> {
        self.send(commands)?;
        (1..commands.len()).try_for_each(|_| self.receive().map(drop))?;
        self.receive()
    }
}
