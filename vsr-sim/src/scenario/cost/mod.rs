//! Heuristics that judge the cost of a whole run: view changes, retries, packets and time.
//!
//! Their findings have the kind [`Cost`](protosim_engine::run::FindingKind::Cost), like those of
//! `checkers::cost`, which judge single messages.

mod after_faults;
pub(super) mod comparison;
pub(super) mod efficiency;
