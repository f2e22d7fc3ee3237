//! A Redis client.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use protosim_tokio::Server;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::model::{Answer, Kind, Operation};

/// The connection of a client to a server.
type Connection = Arc<Mutex<Option<TcpStream>>>;

/// A reply in version 2 or 3 of the protocol.
#[derive(Debug)]
pub(crate) enum Reply {
    Text(String),
    Error(String),
    List(Vec<Self>),
}

impl Reply {
    /// Removes a reply from the start of `text`. `None` if it is incomplete.
    pub(crate) fn take(text: &mut &str) -> Option<Self> {
        let (line, rest) = text.split_once("\r\n")?;
        *text = rest;
        Some(match line.split_at(1) {
            ("$" | "*", "-1") | ("_", "") => Self::Text("nil".to_owned()),
            ("$", size) => {
                let (value, rest) = text.split_at_checked(size.parse().expect("a size"))?;
                *text = rest.strip_prefix("\r\n")?;
                Self::Text(value.to_owned())
            }
            (sign @ ("*" | "%"), count) => {
                let count = count.parse::<usize>().expect("a count") << u8::from(sign == "%");
                Self::List((0..count).map(|_| Self::take(text)).collect::<Option<_>>()?)
            }
            ("-", error) => Self::Error(error.to_owned()),
            (_, text) => Self::Text(text.to_owned()),
        })
    }

    /// The reply as the model writes it. An error that the model does not know fails.
    pub(crate) fn text(self) -> io::Result<String> {
        match self {
            Self::Text(text) => Ok(text),
            Self::Error(error) if error.contains("not an integer") => Ok("ERR".to_owned()),
            Self::Error(error) => Err(io::Error::other(error)),
            list @ Self::List(_) => Ok(list.of_transaction()?.join(" ")),
        }
    }

    /// The replies of a transaction. There are none if a watched key has changed.
    pub(crate) fn of_transaction(self) -> io::Result<Answer> {
        match self {
            Self::List(replies) => replies.into_iter().map(Self::text).collect(),
            Self::Text(_) => Ok(Vec::new()),
            Self::Error(error) => Err(io::Error::other(error)),
        }
    }
}

/// Sends an operation. As client libraries do, it repeats one whose connection ends without a
/// reply: a server that stops has not executed it.
pub(crate) async fn call(server: Server, operation: Operation) -> io::Result<Answer> {
    loop {
        match call_once(server, &operation).await {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            result => return result,
        }
    }
}

/// Sends an operation at most once.
pub(crate) async fn call_once(server: Server, operation: &Operation) -> io::Result<Answer> {
    let connection = server.keep(Connection::default);
    let mut connection = connection.lock().await;
    let mut stream = loop {
        let opened = match connection.take() {
            Some(stream) => Ok(stream),
            None => connect(server, operation.kind != Kind::Old).await,
        };
        match opened {
            Ok(stream) => break stream,
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    };
    let answer = perform(&mut stream, operation).await?;
    *connection = Some(stream);
    Ok(answer)
}

async fn connect(server: Server, wants_version_3: bool) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(format!("{server}:6379")).await?;
    if wants_version_3 {
        ask(&mut stream, [vec!["HELLO".into(), "3".into()]]).await?;
    }
    Ok(stream)
}

async fn perform(stream: &mut TcpStream, operation: &Operation) -> io::Result<Answer> {
    let arguments = |command| operation.arguments(command);
    let (mut commands, mut answer) = (operation.commands.iter().map(String::as_str), Vec::new());
    match operation.kind {
        Kind::Old | Kind::New => {
            return Ok(vec![ask(stream, commands.map(arguments)).await?.text()?]);
        }
        Kind::Transaction => {}
        Kind::Watched => {
            ask(stream, [arguments("WATCH a")]).await?.text()?;
            answer.push(ask(stream, commands.next().map(arguments)).await?.text()?);
        }
    }
    let commands = ["MULTI"].into_iter().chain(operation.mistake).chain(commands).chain(["EXEC"]);
    match ask(stream, commands.map(arguments)).await? {
        Reply::Error(error) if operation.mistake.is_some() && error.starts_with("EXECABORT") => {}
        reply @ (Reply::Text(_) | Reply::Error(_) | Reply::List(_)) => {
            answer.extend(reply.of_transaction()?);
        }
    }
    Ok(answer)
}

/// Sends commands at once, and returns the last reply.
pub(crate) async fn ask(
    stream: &mut TcpStream,
    commands: impl IntoIterator<Item = Vec<Vec<u8>>>,
) -> io::Result<Reply> {
    let (mut bytes, mut count) = (Vec::new(), 0);
    for arguments in commands {
        count += 1;
        bytes.extend(format!("*{}\r\n", arguments.len()).bytes());
        for argument in arguments {
            bytes.extend(
                [format!("${}\r\n", argument.len()).as_bytes(), &argument, b"\r\n"].concat(),
            );
        }
    }
    stream.write_all(&bytes).await?;
    bytes.clear();
    while stream.read_buf(&mut bytes).await? > 0 {
        let mut text = std::str::from_utf8(&bytes).map_err(io::Error::other)?;
        if let Some(last) = std::iter::from_fn(|| Reply::take(&mut text)).nth(count - 1) {
            return Ok(last);
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}
