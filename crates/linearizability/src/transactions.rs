//! Checks transactions for isolation levels, from read committed to strict serializability.
//!
//! Workloads use lists with unique elements, or registers with unique values. Then reads show which
//! transaction wrote each version. The dependencies between transactions form a graph, and an
//! anomaly is a cycle in it. For lists, this takes linear time. If registers leave the order of
//! writes open, a search with a limit decides.
//!
//! The definitions are those of Adya (*Weak Consistency*, 1999), and the names of anomalies are
//! those of Elle (Kingsbury and Alvaro, VLDB 2020).

mod anomaly;
mod causal;
mod constraints;
mod graph;
mod history;
mod levels;
mod order;
mod replay;
#[cfg(test)]
mod tests;
mod versions;

pub use anomaly::{Anomaly, Names};
pub use history::{Access, History, Outcome, Transaction, TransactionError};
pub use levels::{Checker, Level, Verdict, check};
