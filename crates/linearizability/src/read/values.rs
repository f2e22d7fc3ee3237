//! The first step: text becomes values of JSON and EDN.

pub(crate) mod number;
pub(crate) mod parser;
pub(crate) mod spelling;
pub(crate) mod tape;
pub(crate) mod time;
