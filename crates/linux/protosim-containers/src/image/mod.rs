//! Finds container images, verifies them, and unpacks them into a cache.
//!
//! [`Store::image`] is the entry point. It takes an image from an `archive`, a local `engine` or a
//! `pull`. The `cache` unpacks each `layer` once, and `root` stacks the layers in a directory.
//!
//! `manifest` parses the JSON documents of an image, and `digest` verifies its parts.
//! `seal` detects later damage to the cache, and `limits` bounds the size of an image.
//! `unpacked` is the result, with the image's users and file owners.

mod archive;
mod cache;
mod digest;
mod engine;
mod layer;
mod limits;
mod manifest;
mod pull;
mod root;
mod seal;
mod store;
#[cfg(test)]
mod tests;
mod unpacked;

pub use self::engine::Build;
pub(crate) use self::manifest::PLATFORM;
pub use self::manifest::{HealthCheck, Settings};
pub use self::store::{Request, Store};
pub use self::unpacked::{Account, Attributes, HardLinks, Image};
