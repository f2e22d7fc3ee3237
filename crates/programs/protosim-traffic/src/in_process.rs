//! The reports and commands of the plugins for tests that call their web application without a
//! network.
//!
//! `docs/internals/plugins.md` describes the protocol.

use protosim_engine::engine::Span;
use serde::{Deserialize, Serialize};

/// Turns the test process into a server, if it exists at the end of a pause.
pub const SERVE_FILE: &str = "/run/protosim/serve";

/// How long a plugin sleeps before each request of a test.
pub const PAUSE: Span = Span::from_ms(5);

/// A line of a plugin.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "web", rename_all = "kebab-case")]
pub enum Report {
    /// A test is about to call the application.
    Request {
        /// The request.
        message: String,
        /// The name of the test, if the plugin knows it.
        test: Option<String>,
    },
    /// The application has answered.
    Response {
        /// The number in the [`Command::Request`] that is answered, unless a test has called the
        /// application.
        call: Option<usize>,
        /// The response. It ends where the text does.
        message: String,
        /// The values of the parameters in the request's path.
        #[serde(default)]
        parameters: Vec<String>,
        /// Whether [`Report::Finished`] will follow.
        #[serde(default)]
        goes_on: bool,
    },
    /// A server has done the work that follows a response, such as background tasks.
    Finished {
        /// The number in the [`Command::Request`] that the work belongs to.
        call: usize,
    },
    /// SQLite is about to execute a statement. A server waits for [`Command::Resume`].
    Statement {
        /// The number of the connection.
        connection: u32,
        /// The database file. For one in memory, the path to which a server copies it.
        file: String,
        /// The statement with its values.
        sql: String,
    },
    /// The latest statement of an SQLite connection has failed.
    Error {
        /// The number of the connection.
        connection: u32,
        /// The message of SQLite.
        message: String,
    },
    /// A server's next statement, for any database, comes from this line of the application.
    Origin(Origin),
    /// The process has become a server.
    Serving,
    /// The plugin cannot patch this library.
    Unsupported {
        /// The name of the library.
        runner: String,
        /// The version of the library, if it is known.
        version: Option<String>,
    },
    /// The plugin cannot record a request, or cannot become a server.
    Problem {
        /// A phrase for the user.
        reason: String,
    },
}

/// A line of source code.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Origin {
    /// Such as `shop/views.py:17`.
    pub location: String,
    /// The line's text, which may be empty.
    pub code: String,
    /// If no line of the project is involved: the function of a library, such as a generic view.
    pub library: Option<String>,
}

/// A line for a plugin that has become a server.
#[derive(Debug, Serialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
pub enum Command {
    /// Handle this request.
    Request {
        /// Identifies the request in the response.
        call: usize,
        /// The request.
        message: String,
    },
    /// Execute the statement that this SQLite connection has reported.
    Resume {
        /// The number of the connection.
        connection: u32,
    },
    /// Make the random number generators of this process draw other numbers.
    Reseed,
}

impl Report {
    /// `None` for the lines of other plugins, and of assertion SDKs.
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok()
    }
}

impl Command {
    /// The line, with its end.
    #[must_use]
    pub fn line(&self) -> String {
        format!("{}\n", serde_json::json!(self))
    }
}

/// The bytes of a message.
#[must_use]
pub fn decode(message: &str) -> Vec<u8> {
    message.chars().map(|letter| u8::try_from(letter).unwrap_or(b'?')).collect()
}

/// The message with these bytes.
#[must_use]
pub fn encode(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}
