//! Tests the cause of a failure, before a report states it.
//!
//! The diagnosis infers a cause from the pattern of calls. A *control* is a trial that differs from
//! the failing one only in that cause, so it must pass. A cause without passing controls is a guess.

use std::path::Path;

use protosim_kernel::{CrashPoint, CrashState, Landed, LostContents};

use crate::diagnosis::{Cause, Diagnosis, new_path};
use crate::failure::Failure;
use crate::fault::{Fault, Trial};
use crate::run::Abort;
use crate::tester::Tester;

/// The trials that must pass if a cause is right.
#[derive(Debug)]
struct Controls {
    trials: Vec<Trial>,
    /// What it means if the trials pass.
    result: String,
}

/// A sentence about the experiments that confirm the diagnosis of `failure`. `None` for a guess.
pub(crate) fn confirm(
    tester: &mut Tester,
    failure: &Failure,
    diagnosis: &Diagnosis,
) -> Result<Option<String>, Abort> {
    let Some(Controls { trials, result }) = controls(failure, diagnosis) else { return Ok(None) };
    for trial in &trials {
        if tester.repeat(failure.recovery.as_ref(), trial)?.is_some() {
            return Ok(None);
        }
    }
    Ok(Some(result))
}

fn controls(failure: &Failure, diagnosis: &Diagnosis) -> Option<Controls> {
    if let Some(closing) = diagnosis.closing {
        return of_window(diagnosis, &failure.points, closing);
    }
    match &failure.trial.fault {
        Fault::PowerLoss(state) => of_power_loss(diagnosis, failure.trial.moment, state),
        // The reference run is its control.
        Fault::Error(..)
            if diagnosis.cause == Cause::IgnoredError && !failure.reaction.has_other_errors =>
        {
            let result = "No other call fails, and the run without this error does no harm.";
            Some(Controls { trials: Vec::new(), result: result.to_owned() })
        }
        Fault::Kill | Fault::Error(..) => None,
    }
}

/// The controls of a window in which a kill is harmful: a kill on each side of it.
fn of_window(diagnosis: &Diagnosis, points: &[CrashPoint], closing: usize) -> Option<Controls> {
    // These causes say nothing but that two steps belong together. The others blame one file, so a
    // call on that file must end the harm.
    let blames_file = !matches!(
        diagnosis.cause,
        Cause::SeveralSteps | Cause::WrongOrder | Cause::AcknowledgedTooEarly
    );
    let last = &points[closing];
    let is_blamed = |path: &str| Path::new(path).starts_with(&diagnosis.path);
    if blames_file && !is_blamed(&last.path) && !is_blamed(new_path(last)) {
        return None;
    }

    // Before the first call, nothing has changed.
    let moments = [diagnosis.opening, closing + 1].into_iter().filter(|moment| *moment > 0);
    Some(Controls {
        trials: moments.map(|moment| Trial { moment, fault: Fault::Kill }).collect(),
        result: format!(
            "A kill does no harm just before call {}, or just after call {}.",
            diagnosis.opening + 1,
            closing + 1
        ),
    })
}

/// The controls of a power loss that takes one thing: the same stop without that loss.
fn of_power_loss(diagnosis: &Diagnosis, moment: usize, state: &CrashState) -> Option<Controls> {
    let mut trials = vec![Trial { moment, fault: Fault::Kill }];
    let result = match (diagnosis.cause, state.undone_from, &state.files[..]) {
        (Cause::NoDirectorySync, Some(_), []) => {
            "The same stop does no harm if all names reach the disk."
        }
        (Cause::NoSyncBeforeRename | Cause::NoFileSync | Cause::TornWrite, None, [_]) => {
            "The same stop does no harm if the contents of this one file reach the disk."
        }
        (Cause::TornRecord, None, [file]) if file.landed != Landed::Nothing => {
            let files = vec![LostContents { landed: Landed::Nothing, ..file.clone() }];
            let fault = Fault::PowerLoss(CrashState { undone_from: None, files });
            trials.push(Trial { moment, fault });
            "The same stop does no harm if all unsynced records reach the disk, or if none does."
        }
        _ => return None,
    };
    Some(Controls { trials, result: result.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{absolute, inode, points};

    fn blaming(cause: Cause) -> Diagnosis {
        Diagnosis { cause, path: absolute("f"), origin: 1, opening: 1, closing: None }
    }

    #[test]
    fn cause_in_one_file_is_a_guess_if_another_file_ends_the_harm() {
        let points = points("sync f, overwrite f, write f, remove journal");
        let moments = |cause, closing| {
            let controls = of_window(&blaming(cause), &points, closing)?;
            Some(Vec::from_iter(controls.trials.iter().map(|trial| trial.moment)))
        };
        assert_eq!(moments(Cause::WriteInPlace, 2), Some(vec![1, 3]));
        assert_eq!(moments(Cause::WriteInPlace, 3), None);
        assert_eq!(moments(Cause::SeveralSteps, 3), Some(vec![1, 4]));
        assert_eq!(moments(Cause::WrongOrder, 3), Some(vec![1, 4]));
    }

    #[test]
    fn torn_record_needs_a_record_that_has_landed_in_part() {
        let controls = |landed| {
            let file = LostContents { inode: inode("f"), path: absolute("f"), landed };
            let state = CrashState { undone_from: None, files: vec![file] };
            of_power_loss(&blaming(Cause::TornRecord), 2, &state).map(|found| found.trials.len())
        };
        assert_eq!(controls(Landed::TornAt(512)), Some(2));
        assert_eq!(controls(Landed::Nothing), None);
    }
}
