//! What depends on the simulated CPU. So far, that is always x86-64.

mod x86_64;

pub use self::x86_64::*;
