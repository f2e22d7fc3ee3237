//! Reports about runs, for people and for programs.

pub mod event_at;
pub mod grid;
pub mod html;
pub mod json;
pub mod moment;
pub mod sentences;
pub mod summary;
pub mod text;
pub mod transcript;
