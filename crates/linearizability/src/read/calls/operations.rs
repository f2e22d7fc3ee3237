//! Reads operations that have their call and their return in one record.

use super::call::{Call, Calls, Fault, NEVER};
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::options::Order;
use crate::read::records::maps::Maps;
use crate::read::records::record::Outcome;
use crate::read::records::roots::Root;
use crate::read::values::tape::Tape;
use crate::read::values::time;

pub(crate) fn of_operations(
    tape: &Tape,
    roots: &[Root],
    maps: &mut Maps<'_, '_>,
    order: Option<Order>,
) -> Result<Calls, ReadError> {
    if order == Some(Order::Lines) {
        let problem = "each record is a whole operation, so the lines don't show which overlap";
        return Err(ReadErrorKind::invalid(problem, "Leave out --order lines.").at(1));
    }
    let calls = Vec::with_capacity(roots.len());
    let mut found = Calls { calls, has_times: true, ..Calls::default() };
    // Two times for each call. Those of the faults follow at the end.
    let (mut times, mut fault_times) = (Vec::with_capacity(2 * roots.len()), Vec::new());
    for &root in roots {
        let (record, returned) = maps.operation(root).map_err(|kind| kind.at(root.line))?;
        let begin = record.time.expect("an operation has the time of its call");
        if record.is_nemesis(tape) {
            found.faults.push(Fault::new(tape, &record, 0));
            fault_times.push(begin);
            continue;
        }
        times.extend([begin, returned.unwrap_or(begin)]);
        let outcome = record.outcome.unwrap_or(Outcome::Unknown);
        let mut call = Call::new(&record, found.processes.number(tape, record.process), 0);
        call.end(&record, outcome, if returned.is_some() { 0 } else { NEVER });
        found.calls.push(Call { version: record.version, ..call });
    }
    times.append(&mut fault_times);
    let (times, scale) = time::scale(&times);
    let (of_calls, of_faults) = times.split_at(2 * found.calls.len());
    for (call, times) in found.calls.iter_mut().zip(of_calls.chunks_exact(2)) {
        call.call = times[0];
        if call.returned < NEVER {
            call.returned = times[1];
        }
    }
    found.faults.iter_mut().zip(of_faults).for_each(|(fault, at)| fault.at = *at);
    Ok(Calls { scale, ..found })
}
