//! Heuristics that judge how long clients wait and how much replicas transfer.
//!
//! A correct protocol can violate these rules: their thresholds describe what this implementation
//! usually needs. Their findings have the kind [`Cost`](super::FindingKind::Cost), so that they are
//! never mistaken for lost data or a stuck cluster. If one of them fails, suspect the threshold as
//! much as the replica. The costs of whole runs are judged in `scenario::cost`.

mod eviction_idle;
mod fair_order;
mod missing_pages;
mod other_source;
mod repeated_fetch;
mod second_transfer;

pub(super) use eviction_idle::EvictionIdle;
pub(super) use fair_order::FairOrder;
pub(super) use missing_pages::MissingPages;
pub(super) use other_source::OtherSource;
pub(super) use repeated_fetch::RepeatedFetch;
pub(super) use second_transfer::SecondTransfer;
