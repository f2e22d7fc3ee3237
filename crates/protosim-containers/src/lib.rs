//! Reads what a container engine would run: [Compose files](compose) and [images](image).
//!
//! This crate knows nothing about simulation, and makes no promise of stability.

pub mod compose;
mod error;
pub mod image;

pub use error::Error;
