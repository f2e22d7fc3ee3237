//! Recognizes and parses HTTP/1.
//!
//! - [`Head`] reads the first segment of a message. That is cheap, and enough to name it.
//! - [`Request`] and [`Response`] are whole messages with their bodies.
//! - [`Conversation`] finds those in the segments of a connection.

mod conversation;
mod head;
mod message;

pub use self::conversation::Conversation;
pub use self::head::Head;
pub use self::message::{NotHttp, Request, Response};

/// Whether a method promises to change nothing.
fn is_safe(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS" | "PROPFIND" | "REPORT")
}
