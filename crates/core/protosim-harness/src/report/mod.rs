//! Reports about runs, for people and for programs.
//!
//! The result of a run, or the [`summary`] of a sweep, is rendered as [`text`] for a terminal, as
//! `json` for tools, or as an [`html`] page. [`grid`], `transcript`, `moment` and [`event_at`]
//! listen to a replay, and show what happens in it. [`sentences`] describes a scenario, and
//! `searched` says how far a search has got. `sweep_context` decides the verdict of a sweep.
//!
//! The modules that only commands use need the feature `cli`.

#[cfg(feature = "cli")]
pub mod additions;
pub mod color;
#[cfg(feature = "cli")]
pub mod costs;
pub mod effects;
pub mod event_at;
pub mod grid;
#[cfg(feature = "cli")]
pub mod groups;
pub mod html;
#[cfg(feature = "cli")]
pub mod json;
pub mod message;
#[cfg(feature = "cli")]
pub mod moment;
#[cfg(feature = "cli")]
mod profile;
#[cfg(feature = "cli")]
pub mod searched;
#[cfg(feature = "cli")]
pub mod sentences;
pub mod summary;
#[cfg(feature = "cli")]
pub mod sweep_context;
pub mod text;
#[cfg(feature = "cli")]
pub mod transcript;
