//! The ways in which the fault `fail-http` breaks a reply.

use serde::{Deserialize, Serialize};

/// The ways in which an HTTP request fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum HttpFailure {
    /// The server does not act, and answers 429 with `Retry-After`.
    RateLimit,
    /// The server does not act, and answers 503.
    Error,
    /// The server acts, but answers 500.
    ErrorAfterActing,
    /// The server does not act, and a gateway answers 502 with an HTML page.
    HtmlError,
    /// The server acts, sends half of the body, and closes the connection.
    TruncatedBody,
    /// The server acts, sends half of the body, and never sends the rest.
    StalledBody,
}

impl HttpFailure {
    /// The status of the reply, unless the fault names another. `None` if the reply keeps its own.
    #[must_use]
    pub const fn default_status(self) -> Option<u16> {
        match self {
            Self::RateLimit => Some(429),
            Self::Error => Some(503),
            Self::ErrorAfterActing => Some(500),
            Self::HtmlError => Some(502),
            Self::TruncatedBody | Self::StalledBody => None,
        }
    }

    /// The reply that a client gets, for reports.
    #[must_use]
    pub fn text(self, status: Option<u16>) -> String {
        let status = status.or_else(|| self.default_status()).unwrap_or_default();
        match self {
            Self::RateLimit => format!("{status} with Retry-After"),
            Self::Error => format!("{status} without acting"),
            Self::ErrorAfterActing => format!("{status} after acting"),
            Self::HtmlError => format!("{status} with an HTML page"),
            Self::TruncatedBody => "a truncated body after acting".to_owned(),
            Self::StalledBody => "a stalled body after acting".to_owned(),
        }
    }
}
