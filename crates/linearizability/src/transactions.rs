//! Checks transactions for isolation levels, from read uncommitted to strict serializability.
//!
//! Reads show which transaction wrote each version. The dependencies between transactions form a
//! graph, and an anomaly is a cycle in it. Lists with unique elements also show the order of their
//! writes, so they take linear time. Registers leave that order open, and the writer too if values
//! repeat. Then a search decides, and the proof of an anomaly has a cycle for each case.
//!
//! The definitions are those of Adya (*Weak Consistency*, 1999), and the names of anomalies are
//! those of Elle (Kingsbury and Alvaro, VLDB 2020).

mod anomaly;
mod checker;
mod dependencies;
mod evidence;
mod facts;
mod graph;
mod history;
mod initial;
mod levels;
mod order;
mod proof;
mod prover;
#[cfg(feature = "models")]
pub mod registers;
mod replay;
mod search;
mod solver;
#[cfg(test)]
mod tests;
mod text;
mod visibility;
mod weak;
mod work;

pub use anomaly::Anomaly;
pub use checker::{Checker, Survey, Verdict, check};
pub use history::{Access, History, Outcome, Transaction, TransactionError};
pub use levels::Level;
pub use text::Names;
