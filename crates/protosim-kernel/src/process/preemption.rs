//! Stops threads at places in their code: for a while, or so that a fault can strike there.

use super::{State, overtaking};
use crate::abi::*;
use crate::call::Call;
use crate::clock::Nanos;
use crate::event::{Event, HeldAt};
use crate::machine::Hold;
use crate::platform::{PlaceId, SurveyedThread, Tripwire};

/// A fault that holds threads at one place, one at a time.
#[derive(Clone, Debug)]
struct Stall {
    name: &'static str,
    hold: Hold,
    tripwire: Tripwire,
    times: u32,
    done: u32,
    /// The end of its last hold.
    busy_until: Nanos,
}

impl Stall {
    /// Repeated stalls leave a thread alone for a while after a hold. Otherwise they would add up,
    /// and look like a hang.
    const fn is_armed(&self, now: Nanos, spared_until: Nanos) -> bool {
        self.done < self.times && self.busy_until <= now && (self.times == 1 || spared_until <= now)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Preemption {
    stalls: Vec<Stall>,
    pub(crate) failpoints: Vec<(&'static str, PlaceId)>,
    /// Whether a thread has just reached a failpoint, which ends the step of the machine.
    pub(super) is_at_failpoint: bool,
}

impl Preemption {
    pub(crate) fn add(&mut self, name: &'static str, place: PlaceId, hold: Hold, times: u32) {
        let tripwire = Tripwire { place, visits: u64::from(hold.after) + 1 };
        self.stalls.push(Stall { name, hold, tripwire, times, done: 0, busy_until: 0 });
    }
}

/// The tripwires of the caller's next turn.
pub(super) fn tripwires(call: &mut Call<'_>) -> Vec<Tripwire> {
    let (now, spared_until) = (call.kernel.now(), call.thread().spared_until);
    let Preemption { stalls, failpoints, .. } = &call.kernel.scheduler.holds.preemption;
    let failpoints = failpoints.iter().map(|(_, place)| Tripwire { place: *place, visits: 1 });
    let armed = stalls.iter().filter(|stall| stall.is_armed(now, spared_until));
    failpoints.chain(armed.map(|stall| stall.tripwire)).collect()
}

/// Takes those tripwires back, before any time has passed. Holds the caller if it has hit one.
pub(super) fn end_turn(call: &mut Call<'_>, tripwires: &[Tripwire]) {
    let (now, spared_until) = (call.kernel.now(), call.thread().spared_until);
    let preemption = &mut call.kernel.scheduler.holds.preemption;
    let (of_failpoints, of_stalls) = tripwires.split_at(preemption.failpoints.len());
    for ((name, _), _) in
        preemption.failpoints.iter().zip(of_failpoints).filter(|it| it.1.visits == 0)
    {
        call.kernel.events.push(Event::Reached(name));
        preemption.is_at_failpoint = true;
    }
    let mut longest = None;
    let armed = preemption.stalls.iter_mut().filter(|stall| stall.is_armed(now, spared_until));
    for (stall, tripwire) in armed.zip(of_stalls) {
        stall.tripwire = *tripwire;
        if tripwire.visits == 0 {
            stall.tripwire.visits = u64::from(stall.hold.after) + 1;
            (stall.done, stall.busy_until) = (stall.done + 1, now.saturating_add(stall.hold.span));
            longest = longest.max(Some((stall.hold.span, stall.name)));
        }
    }
    if let Some((span, name)) = longest {
        let (thread, until) = (call.thread(), now.saturating_add(span));
        (thread.state, thread.spared_until) =
            (State::Preempted { until }, until.saturating_add(span));
        overtaking::begin(call, HeldAt::Place(name), span);
    } else if preemption.is_at_failpoint {
        call.thread().state = State::Preempted { until: now };
    }
}

/// Describes the caller, if its machine takes part in a survey.
pub(super) fn surveyed(call: &mut Call<'_>) -> Option<SurveyedThread> {
    let machine = call.kernel.scheduler.survey?;
    let areas = call.kernel.tasks.memory(call.space).areas();
    let writable = areas.filter(|area| area.protection & PROT_WRITE != 0);
    let shared =
        writable.filter_map(|it| Some((it.range.clone(), it.shared_offset(it.range.start)?)));
    let (shared, pid, tid) = (shared.collect(), call.pid, call.tid);
    let has_siblings = call.kernel.tasks.tids(pid).len() > 1;
    Some(SurveyedThread { machine, pid, tid, has_siblings, shared })
}
