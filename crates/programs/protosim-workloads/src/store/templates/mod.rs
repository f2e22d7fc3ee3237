//! Commands for a store, drawn from the user's templates.
//!
//! A run has many short *sequences* of commands, each on objects of its own. They advance side by
//! side, in *batches*. So hundreds of small tests share one restart of the store.
//!
//! `grammar` parses and expands one template, such as `SET {id} {1|2}`. `groups` draws the
//! sequences of a run, `batch` holds the result, and `shrink` proposes smaller ones after a
//! failure. `annotations` reads words such as `@unique`.

mod annotations;
mod batch;
mod grammar;
mod groups;
mod shrink;

pub(crate) use self::annotations::{Annotation, ReplyPromise, ReplyRule};
pub(crate) use self::batch::{Batch, Command, Owner, SequenceId, sequences};
pub(crate) use self::grammar::Template;
pub(crate) use self::groups::{Group, Sequences, Templates};
pub(crate) use self::shrink::fewer;
