//! The second step: values and lines become records, whose fields have known meanings.

pub(crate) mod fields;
pub(crate) mod functions;
pub(crate) mod lines;
pub(crate) mod maps;
pub(crate) mod outcome;
pub(crate) mod record;
pub(crate) mod roots;
pub(crate) mod shapes;
pub(crate) mod words;
