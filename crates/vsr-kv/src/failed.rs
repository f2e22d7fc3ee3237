//! The error of all commands.

use std::fmt::Display;

use thiserror::Error;

/// The reason why a command failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum Failed {
    /// The arguments are wrong.
    #[error("{0}")]
    Input(String),
    /// The machine or the cluster has a problem.
    #[error("{0}")]
    Other(String),
}

impl Failed {
    pub(crate) fn input(error: impl Display) -> Self {
        Self::Input(error.to_string())
    }

    pub(crate) fn other(error: impl Display) -> Self {
        Self::Other(error.to_string())
    }
}
