//! The workload in which client programs perform the operations of a model.
//!
//! A *model* is an object such as a register, and a *function* one of its kinds of operation, such
//! as `read`. A `Mix` holds the settings that all runs share, from `[workload.model]` or from a
//! test in Rust. Each client draws its requests from it.

use std::sync::Arc;

use protosim_cluster::config::Config;

use super::specification::Model;

/// The name of this workload.
pub const NAME: &str = "model";

/// The operations that client programs get, as lines of JSON.
#[derive(Debug)]
pub struct Mix {
    pub(crate) config: Arc<Config>,
    pub(crate) model: Arc<dyn Model>,
    /// The functions to draw. One that is repeated is more frequent.
    pub(crate) functions: Vec<&'static str>,
    /// The number of registers or lists.
    pub(crate) keys: u8,
    /// Administrative commands that a client passes on, and the names of scripts.
    pub(crate) commands: Vec<String>,
    pub(crate) scripts: Vec<String>,
    /// What a history that passes is, in words.
    pub(crate) guarantee: String,
}

impl Mix {
    /// The usual operations of a model, on one key.
    #[must_use]
    pub fn new(config: &Arc<Config>, model: Arc<dyn Model>) -> Self {
        Self {
            config: Arc::clone(config),
            functions: model.default_functions(),
            keys: 1,
            commands: Vec::new(),
            scripts: Vec::new(),
            guarantee: model.guarantee(),
            model,
        }
    }

    /// Whether the model names no functions, so that reads cannot be told from changes.
    pub(super) const fn is_opaque(&self) -> bool {
        self.functions.is_empty()
    }
}
