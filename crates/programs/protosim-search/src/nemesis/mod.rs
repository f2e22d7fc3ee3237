//! The building blocks from which searches draw their faults.
//!
//! *Nemesis* is Jepsen's word for the part of a test that injects faults. Real programs are slow to
//! simulate, so runs are short, with few requests, and few faults that are timed to meet them.
//!
//! | module | purpose |
//! |---|---|
//! | `conditions`, `pacing` | the load, the links and the settings of a run, before it has any fault |
//! | `plan` | the steps while they are drawn, limited to what the test allows |
//! | `named` | a fault of a kind that `--only-faults` names |
//! | `disruption`, `batch` | what can go wrong with a round trip, and which ones share a run |
//! | `code`, `schedules`, `sites` | stalls, stops and thread schedules at code locations |
//! | `circumstances` | the machine and the day on which a test command runs |
//! | `late_nodes` | late messages, paused processes and slow syncs within one test |
//! | `wall_clocks` | clocks that disagree |

pub(crate) mod batch;
mod circumstances;
pub mod code;
mod conditions;
pub(crate) mod disruption;
mod late_nodes;
mod moments;
mod named;
pub mod pacing;
mod plan;
mod schedules;
mod sites;
mod wall_clocks;

pub use self::circumstances::{SPECIAL_DATES, special_date};
pub(crate) use self::circumstances::{SuiteTurn, is_undelayed, vary_circumstances};
pub(crate) use self::conditions::{
    BRIDGE_US, Conditions, Theme, can_check_idle_traffic, draw_idle_traffic,
};
pub(crate) use self::late_nodes::delay_nodes;
pub(crate) use self::named::index_beside_random;
pub(crate) use self::plan::{EVEN_PPM, SLOW_DISK_PERCENT};
pub use self::plan::{FRESH_PPM, Plan, apart, event, small};
pub use self::schedules::SUITE_ROUND_LENGTH;
pub(crate) use self::schedules::{longest_starvation, schedule_suites};
pub(crate) use self::wall_clocks::offset_wall_clocks;
