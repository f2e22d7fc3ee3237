//! Races two requests, and compares the results with those of their serial orders.
//!
//! A *schedule* holds one request at a point, lets the other one run until it ends or waits for a
//! lock, and then finishes both. The two requests are the *sides* 0 and 1, or A and B in reports.
//!
//! Most schedules match a serial order at once. Only the others need further *references*: each
//! request alone, and variants that reveal the noise.

use std::cell::RefCell;
use std::collections::BTreeSet;

use protosim_engine::engine::{Span, Time};
use protosim_engine::run::{Finding, FindingKind, PairResult};
use protosim_kernel::LockHold;
use protosim_traffic::state::State;
use protosim_traffic::wire::{DatabaseError, Statement};

use super::bookkeeping::unqualified;
use super::compare::{Difference, Mismatch, MismatchKind};
use super::points;
use super::proxy::{Activity, Call, Command, Point, Release};
use super::recording::is_sql_write;
use super::report::{self, WrongResult};
use super::script::{Conclusion, Step};
use super::trial::{Bench, Result, Trial, serial};

/// The statuses with which an application says that it has noticed a conflict.
const REFUSALS: [u16; 7] = [404, 409, 410, 412, 423, 429, 503];

/// How long the overtaking request may stand still, on top of its time alone. It may have to open
/// a connection first, but the held one should not run into a timeout.
const PATIENCE: Span = Span::from_ms(300);

/// How many schedules without a hold a seed tries.
const UNHELD_SCHEDULES: u64 = 4;

struct Race<'a, 'b> {
    bench: &'a mut Bench<'b>,
    /// By the side that comes first, and then their variants. A double click has only one order.
    serial: Vec<Trial>,
    orders: usize,
    /// The longest trial whose noise is known.
    learned_for: Option<Span>,
    alone: [Option<Trial>; 2],
    /// Whether a request has failed in some schedule, although a serial order lets both succeed.
    has_conflicted: bool,
    /// The tables of records whose differences the race has ignored.
    tolerated: RefCell<BTreeSet<String>>,
    /// Whether a schedule could not be judged.
    has_skipped: bool,
    conclusion: Conclusion,
}

/// A pair that `is_repeated` has had its holds in an earlier seed, and gets random timing too.
pub(crate) fn run(bench: &mut Bench<'_>, is_repeated: bool) -> Result<Conclusion> {
    let is_double_click = bench.targets[0].request.bytes == bench.targets[1].request.bytes;
    let mut race = Race {
        bench,
        serial: Vec::new(),
        orders: if is_double_click { 1 } else { 2 },
        learned_for: None,
        alone: [None, None],
        has_conflicted: false,
        tolerated: RefCell::default(),
        has_skipped: false,
        conclusion: Conclusion::default(),
    };
    race.conclusion.result = race.explore(is_repeated).map(Some)?;
    for table in race.tolerated.take() {
        let note = format!("tolerated: races in `{table}`, which looks like a log");
        race.conclusion.counts.notes.insert(note);
    }
    race.conclusion.counts.race_runs = 1;
    Ok(race.conclusion)
}

fn statuses(trial: &Trial) -> [Option<u16>; 2] {
    [0, 1].map(|side| trial.call(side).status())
}

fn duration(call: &Call) -> Span {
    call.finished.or(call.ended).map_or(Span::ZERO, |end| end.since(call.sent))
}

impl Race<'_, '_> {
    fn explore(&mut self, is_repeated: bool) -> Result<PairResult> {
        // B comes first, because it fails more often.
        for first in (0..self.orders).rev() {
            let trial =
                self.bench.run(serial(self.bench.config, &[first, 1 - first], Span::ZERO))?;
            if let Some(problem) = trial.log.obstacle() {
                self.conclusion.counts.notes.insert(format!("not judged: {problem}"));
                self.conclusion.caveat =
                    Some("a race: its requests would share objects or a connection of the test");
                return Ok(PairResult::NotJudged);
            }
            if !trial.call(first).has_succeeded() {
                if first == 1 {
                    return Ok(PairResult::OneOrder);
                }
                let route = self.bench.targets[0].request.route();
                let response = report::response(trial.call(0));
                self.conclusion
                    .counts
                    .notes
                    .insert(format!("not replayed: {route} gets {response}"));
                return Ok(PairResult::NotRepeatable);
            }
            self.serial.insert(0, trial);
        }
        if self.changes_nothing()? {
            return Ok(PairResult::ChangedNothing);
        }

        // A hold before a write blames the request that is at fault, and one before a commit may
        // blame the other. So the latter come only if the former show nothing.
        let bookkeeping = self.bench.bookkeeping;
        let sides = Vec::from_iter(0..self.orders);
        let (readers, writers): (Vec<_>, Vec<_>) =
            sides.iter().partition(|side| self.bench.targets[**side].only_reads);
        for wants_commits in [false, true] {
            if self.wrong_results() == 0 {
                self.try_holds(&writers, |own, other| {
                    let mut points = points::for_race(own, other, bookkeeping);
                    points.retain(|point| point.is_commit() == wants_commits);
                    points
                })?;
            }
        }
        if self.wrong_results() == 0 {
            let held = if self.has_conflicted { &sides } else { &readers };
            self.try_holds(held, points::between_reads)?;
        }
        if self.has_skipped && self.wrong_results() == 0 {
            self.try_holds(&writers, |own, _| points::before_transactions(own))?;
        }
        if is_repeated || self.conclusion.counts.overlapping_runs == 0 {
            self.try_without_hold()?;
        }
        if self.has_skipped && self.conclusion.findings.is_empty() {
            self.conclusion.caveat =
                Some("a schedule in which SQLite refused a lock: use the database that you deploy");
            return Ok(PairResult::NotJudged);
        }
        if self.conclusion.counts.overlapping_runs == 0 {
            self.conclusion.caveat = Some("a race: the server handled the requests one at a time");
            return Ok(PairResult::NeverOverlapped);
        }
        Ok(if self.conclusion.findings.is_empty() {
            PairResult::Passed
        } else {
            PairResult::Failed
        })
    }

    /// The second click on a toggle undoes the first, so the first request must also count alone.
    fn changes_nothing(&mut self) -> Result<bool> {
        let before = self.bench.before;
        let is_unchanged = |state: &State| state.changes_since(before).is_empty();
        if !self.serial.iter().all(|trial| is_unchanged(&trial.state)) {
            return Ok(false);
        }
        Ok(is_unchanged(&self.run_alone(0)?.state))
    }

    fn run_alone(&mut self, side: usize) -> Result<&Trial> {
        if self.alone[side].is_none() {
            self.alone[side] =
                Some(self.bench.run(serial(self.bench.config, &[side], Span::ZERO))?);
        }
        Ok(self.alone[side].as_ref().expect("it has just run"))
    }

    fn wrong_results(&self) -> usize {
        let findings = self.conclusion.findings.iter();
        findings.filter(|finding| finding.kind == FindingKind::NotLinearizable).count()
    }

    /// Holds each of these sides at the points that `choose` finds in its activity and the other's.
    fn try_holds(
        &mut self,
        sides: &[usize],
        choose: impl Fn(&Activity, &Activity) -> Vec<Point>,
    ) -> Result<()> {
        for &held in sides {
            let [own, other] = [held, 1 - held].map(|side| &self.undisturbed(side).activity);
            let known = self.wrong_results();
            for point in self.bench.sample(choose(own, other), &mut self.conclusion) {
                self.try_hold(held, point)?;
                // Later holds of this request would show the same stale read.
                if self.wrong_results() > known {
                    break;
                }
            }
        }
        Ok(())
    }

    /// The call of a side in the serial order that begins with it.
    fn undisturbed(&self, side: usize) -> &Call {
        &self.serial[side % self.orders].log.calls[0]
    }

    fn try_hold(&mut self, held: usize, point: Point) -> Result<()> {
        let trial = self.bench.run(vec![
            Step::Tell(Command::HoldAt(point.clone())),
            Step::send(held),
            Step::AwaitHold,
            Step::send(1 - held),
            Step::AwaitOvertaking(PATIENCE.plus(duration(self.undisturbed(1 - held)))),
            Step::release(Release::Continue),
            Step::AwaitResponses,
        ])?;
        let hold = trial.log.hold.as_ref();
        if let Point::Lock { node, kind, earlier, hold: LockHold::Refuse } = point {
            // If the request has given up, the lock that it saw was fake. That proves nothing.
            let released = hold.and_then(|hold| hold.ended).map_or(Time::MAX, |(time, _)| time);
            if trial.call(held).ended < Some(released) {
                let blocking = Point::Lock { node, kind, earlier, hold: LockHold::Block };
                return self.try_hold(held, blocking);
            }
        }
        self.judge(&trial, hold.is_some_and(|hold| hold.is_overtaken))
    }

    /// Sends both requests at about the same time, which also reaches races in memory and in files.
    fn try_without_hold(&mut self) -> Result<()> {
        let stream = &mut self.bench.scenario.seed.stream("request offsets");
        let durations = [0, 1].map(|side| duration(self.undisturbed(side)));
        for schedule in 0..UNHELD_SCHEDULES {
            let first = usize::from(durations[1] > durations[0]);
            let offset =
                durations[first].percent(stream.below(1 + 100 * schedule / UNHELD_SCHEDULES));
            let trial = self.bench.run(vec![
                Step::Tell(Command::Reseed(stream.bits())),
                Step::send(first),
                Step::Pause(offset),
                Step::send(1 - first),
                Step::AwaitResponses,
            ])?;
            // A server that takes one at a time answers in the order of arrival.
            let is_overtaken =
                !offset.is_zero() && trial.call(1 - first).ended < trial.call(first).ended;
            self.judge(&trial, is_overtaken)?;
        }
        Ok(())
    }

    fn judge(&mut self, trial: &Trial, has_overlapped: bool) -> Result<()> {
        if self.conclusion.steps.is_empty() {
            self.conclusion.steps.clone_from(&trial.steps);
        }
        // The application's real database may have no such limit, or be set up to avoid it.
        let mut errors = trial.log.calls.iter().filter_map(report::database_error);
        if errors.any(DatabaseError::is_sqlite_busy) {
            self.has_skipped = true;
            return Ok(());
        }
        let have_succeeded = |trial: &Trial| trial.log.calls.iter().all(Call::has_succeeded);
        self.has_conflicted |= !have_succeeded(trial) && self.serial.iter().all(have_succeeded);

        let mut finding = self.check(trial)?;
        if finding.is_some() && self.learn_noise(trial.ended.since(Time::ZERO))? {
            finding = self.check(trial)?;
        }
        if finding.is_some() && self.may_follow_tasks(trial)? {
            finding = None;
        }
        if trial.log.is_unfinished() {
            self.conclusion.caveat = Some("the end of a background task that takes over 30s");
        }
        if has_overlapped || finding.is_some() {
            self.conclusion.counts.overlapping_runs = 1;
            self.conclusion.count("schedules", "overlapped");
        }
        if let Some(finding) = finding {
            (self.bench.on_finding)(&finding);
            self.conclusion.report(finding, &trial.steps);
        }
        Ok(())
    }

    /// A request that comes after the response to another one may also come after its background tasks.
    /// Returns whether that order explains a trial.
    fn may_follow_tasks(&mut self, trial: &Trial) -> Result<bool> {
        let [first, second] = &trial.log.calls[..] else { return Ok(false) };
        if first.finished == first.ended || first.ended.is_none_or(|ended| ended > second.sent) {
            return Ok(false);
        }
        let reference = self.bench.run(vec![
            Step::send(first.side),
            Step::AwaitResponses,
            Step::AwaitBackground,
            Step::send(second.side),
            Step::AwaitResponses,
        ])?;
        self.serial.push(reference);
        let finding = self.check(trial);
        self.serial.pop();
        Ok(finding?.is_none())
    }

    /// Runs variants that last longer than `length`, so that they have the same background work.
    /// Returns false if that has been done.
    fn learn_noise(&mut self, length: Span) -> Result<bool> {
        if self.learned_for >= Some(length) {
            return Ok(false);
        }
        let length = length.plus(PATIENCE.times(2));
        self.learned_for = Some(length);
        for order in 0..self.orders {
            let variant = self.bench.learn_from_variant(&self.serial[order], length)?;
            if variant.log.calls.len() == 2 {
                self.serial.push(variant);
            }
        }
        Ok(true)
    }

    /// Whether the same requests have succeeded in two trials. All successes count as one, because
    /// an upsert may well answer 201 twice.
    fn has_same_winners(&self, one: &Trial, other: &Trial) -> bool {
        let [own, [first, second]] =
            [one, other].map(|trial| [0, 1].map(|side| trial.call(side).has_succeeded()));
        own == [first, second] || self.orders == 1 && own == [second, first]
    }

    /// Whether a call has failed in a way that neither a serial order nor a conflict explains.
    fn is_error(&self, call: &Call) -> bool {
        let Some(status) = call.status() else { return true };
        let is_expected = self.serial.iter().any(|trial| statuses(trial).contains(&Some(status)));
        // Some applications report any error of their database as a bad request.
        let is_unhandled = status >= 500 || status == 400 && report::database_error(call).is_some();
        is_unhandled && !is_expected && !REFUSALS.contains(&status)
    }

    /// Whether only the requests that have succeeded have left a trace.
    fn has_failed_cleanly(&mut self, trial: &Trial) -> Result<bool> {
        let expected = match [0, 1].map(|side| trial.call(side).has_succeeded()) {
            [true, true] => return Ok(false),
            [false, false] => self.bench.before,
            [_, has_second_won] => {
                let side = usize::from(has_second_won) % self.orders;
                self.run_alone(side)?;
                &self.alone[side].as_ref().expect("it has just run").state
            }
        };
        // An application may log its exceptions in a table, which no serial order then changes.
        let changes =
            self.serial.iter().flat_map(|each| each.state.changes_since(self.bench.before));
        let usual = BTreeSet::from_iter(changes.map(|change| change.table));
        let has_crashed = trial.log.calls.iter().any(|call| self.is_error(call));
        let is_error_log = |Mismatch { table, kind, .. }: &Mismatch| {
            has_crashed && matches!(kind, MismatchKind::Extra { .. }) && !usual.contains(table)
        };
        Ok(self.difference(&trial.state, expected).0.iter().all(is_error_log))
    }

    /// How two states differ, apart from the tables that only keep track of the others.
    fn difference(&self, found: &State, expected: &State) -> Difference {
        let keeps_records = |table: &String| self.bench.bookkeeping.keeps_records(table);
        let mut difference = self.bench.comparer.difference(found, expected);
        if difference.tables().any(keeps_records) && !self.has_records_as_purpose() {
            if difference.tables().all(keeps_records) {
                let tables = difference.tables().map(|table| unqualified(table).to_owned());
                self.tolerated.borrow_mut().extend(tables);
            }
            difference.0.retain(|mismatch| !keeps_records(&mismatch.table));
        }
        difference
    }

    /// Whether a request writes nothing but records, which are then the real data.
    fn has_records_as_purpose(&self) -> bool {
        let keeps_records = |table: &String| self.bench.bookkeeping.keeps_records(table);
        let writes_only_records = |side: usize| {
            let statements =
                self.undisturbed(side).activity.queries.iter().map(|query| &query.statement);
            let tables = Vec::from_iter(
                statements.filter(|each| is_sql_write(each)).flat_map(Statement::tables),
            );
            !tables.is_empty() && tables.iter().all(keeps_records)
        };
        // The statements of SQLite may be invisible.
        let work = self.bench.comparer.difference(&self.serial[0].state, self.bench.before);
        work.tables().all(keeps_records) || (0..self.orders).any(writes_only_records)
    }

    fn check(&mut self, trial: &Trial) -> Result<Option<Finding>> {
        let differences = Vec::from_iter(
            self.serial.iter().map(|serial| self.difference(&trial.state, &serial.state)),
        );
        let mut equal = self.serial.iter().zip(&differences).filter(|(_, rows)| rows.is_empty());
        let is_serial = equal.any(|(serial, _)| self.explains_statuses(serial, trial));
        if is_serial || self.has_failed_cleanly(trial)? {
            let error = trial.log.calls.iter().find(|call| self.is_error(call));
            return Ok(error.map(|call| report::race_error(trial, call)));
        }

        let is_skewed = self.orders == 2 && !differences[0].shares_row_with(&differences[1]);
        // If a write has vanished, the order that keeps it shows what is missing.
        let (nearest, mut difference) = (self.serial.iter().zip(differences))
            .min_by_key(|(serial, rows)| {
                let hides_loss = rows.is_empty() && self.is_late_gone(serial);
                (!self.has_same_winners(trial, serial), hides_loss, rows.size())
            })
            .expect("there is a serial order");
        report::sort_rows(&mut difference, trial.log.culprit());
        let serial = &self.serial[..self.orders];
        Ok(Some(WrongResult { trial, serial, nearest, difference, is_skewed }.finding()))
    }

    /// Whether a serial order with the same data also fits what the clients were told.
    fn explains_statuses(&self, serial: &Trial, trial: &Trial) -> bool {
        if trial.log.calls.iter().any(|call| call.is_refused() && !self.is_error(call)) {
            return self.has_same_winners(trial, serial);
        }
        !self.accepts_more(trial, serial)
    }

    /// Whether a request has succeeded that the serial order refuses. Two withdrawals of the whole
    /// balance can leave the same data as one.
    fn accepts_more(&self, trial: &Trial, serial: &Trial) -> bool {
        let late = &serial.log.calls[1];
        if !late.is_refused() || !trial.log.calls.iter().all(Call::has_succeeded) {
            return false;
        }
        // It does no harm to delete twice, or to change something just as it disappears. But an
        // application that would have refused the deletion has promised to keep that change.
        let opposite = &self.serial[late.side % self.orders];
        let has_kept_promises = opposite.log.calls.iter().all(Call::has_succeeded)
            || self.difference(&trial.state, &opposite.state).is_empty();
        !(self.is_late_gone(serial) && has_kept_promises)
    }

    /// Whether the second request of a serial order finds its object gone, or is itself a deletion.
    fn is_late_gone(&self, serial: &Trial) -> bool {
        let late = &serial.log.calls[1];
        matches!(late.status(), Some(404 | 410))
            || self.bench.targets[late.side].request.method == "DELETE"
    }
}
