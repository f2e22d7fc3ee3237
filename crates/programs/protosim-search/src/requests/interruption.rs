//! Interrupts one request around each of its commits, and retries it as a client would.
//!
//! A request that claims success must leave the data of an undisturbed one. After a failure and a
//! retry, the data may also be that of two requests, because HTTP does not promise otherwise.

use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_kernel::{LockHold, LockKind};

use super::bookkeeping::Bookkeeping;
use super::compare::Difference;
use super::points;
use super::proxy::{Call, Command, Point, Release};
use super::report;
use super::script::{Conclusion, QUIET, Step};
use super::trial::{Bench, Result, Trial, serial};

/// The time for background work to repair the data.
const REPAIR_TIME: Span = Span::from_secs(3);

struct Interruptions<'a, 'b> {
    bench: &'a mut Bench<'b>,
    once: Trial,
    twice: Option<Trial>,
    /// The longest trial whose noise is known.
    learned_for: Span,
    /// Whether the request works after a restart, once that is known.
    survives_restart: Option<bool>,
    conclusion: Conclusion,
}

pub(crate) fn run(bench: &mut Bench<'_>) -> Result<Conclusion> {
    let mut conclusion = Conclusion::default();
    let once = bench.run(vec![Step::send(0), Step::AwaitResponses, Step::Pause(REPAIR_TIME)])?;
    let commits = bench.sample(commits(once.call(0), bench.bookkeeping), &mut conclusion);
    if !once.call(0).has_succeeded() || commits.is_empty() {
        conclusion.count("requests", "showed no commit to interrupt");
        return Ok(conclusion);
    }

    let mut case = Interruptions {
        bench,
        once,
        twice: None,
        learned_for: Span::ZERO,
        survives_restart: None,
        conclusion,
    };
    // One finding is enough: a request that is not atomic breaks in many similar ways.
    for (node, point) in &commits {
        for how in [Release::Cut, Release::LoseReply] {
            if case.conclusion.findings.is_empty() && matches!(point, Point::Statement { .. }) {
                case.interrupt(*node, point, how)?;
            }
        }
    }
    for (node, point) in &commits {
        if case.conclusion.findings.is_empty() && case.is_half_done_at(point) {
            case.interrupt(*node, point, Release::Kill)?;
        }
    }
    let has_struck = !case.conclusion.steps.is_empty();
    case.conclusion
        .count("requests", if has_struck { "interrupted" } else { "were never half done" });
    Ok(case.conclusion)
}

/// The points before the commits of a request, each with the machine that makes it.
fn commits(
    Call { activity, ended, .. }: &Call,
    bookkeeping: &Bookkeeping,
) -> Vec<(NodeIndex, Point)> {
    let mut commits = Vec::new();
    let mut has_logged = false;
    for (index, query) in activity.queries.iter().enumerate() {
        // A background job has its own retries, which may take any time.
        let is_own = query.sender == activity.queries[0].sender
            && ended.is_none_or(|ended| query.at < ended.plus(QUIET));
        if query.statement.commits() && is_own {
            if bookkeeping.is_log_entry(&query.statement)
                && std::mem::replace(&mut has_logged, true)
            {
                continue;
            }
            commits.push((query.sender, points::before(&activity.queries, index)));
        }
    }
    for point in points::locks(activity, LockKind::Write, LockHold::Block) {
        if let Point::Lock { node, .. } = point {
            commits.push((node, point));
        }
    }
    commits
}

impl Interruptions<'_, '_> {
    /// A restart is expensive, and shows nothing if all or none of the work is committed.
    fn is_half_done_at(&mut self, point: &Point) -> bool {
        let Some(state) = self.bench.state_at(point) else { return true };
        let done = self.bench.comparer.difference(&state, self.bench.before);
        let left = self.bench.comparer.difference(&state, &self.once.state);
        !done.is_empty() && !self.is_minor(&left)
    }

    /// Whether only logs differ, although the request does more than write those.
    fn is_minor(&self, difference: &Difference) -> bool {
        let work = self.bench.comparer.difference(&self.once.state, self.bench.before);
        let has_only_logs =
            |rows: &Difference| rows.tables().all(|name| self.bench.bookkeeping.is_log(name));
        difference.is_empty() || has_only_logs(difference) && !has_only_logs(&work)
    }

    fn interrupt(&mut self, node: NodeIndex, point: &Point, how: Release) -> Result<()> {
        let mut steps =
            vec![Step::Tell(Command::HoldAt(point.clone())), Step::send(0), Step::AwaitHold];
        if how == Release::Kill {
            steps.push(Step::Kill(node));
        }
        // The server may also exit by itself when it loses its connection.
        let ready = Step::AwaitReady(node, self.bench.config.recovery);
        steps.extend([Step::release(how), Step::AwaitResponses, ready]);
        steps.extend([Step::Retry, Step::Retry, Step::Retry, Step::Pause(REPAIR_TIME)]);
        let trial = self.bench.run(steps)?;
        if trial.log.hold.is_none() {
            return Ok(());
        }
        let result = if how == Release::Kill { "by a kill" } else { "by a broken connection" };
        self.conclusion.count("interruptions", result);
        if self.conclusion.steps.is_empty() {
            self.conclusion.steps.clone_from(&trial.steps);
        }

        if self.damage(&trial)?.is_none() {
            return Ok(());
        }
        let length = trial.ended.since(Time::ZERO);
        if length > self.learned_for {
            self.learned_for = length.times(2);
            self.bench.learn_from_variant(&self.once, self.learned_for)?;
        }
        if how == Release::Kill && !self.survives_restart(node)? {
            self.conclusion.caveat =
                Some("a retry after a kill: the request fails after any restart");
        } else if let Some((reference, mut difference)) = self.damage(&trial)? {
            report::sort_rows(&mut difference, trial.call(0));
            let finding = report::interruption(&trial, reference, &difference);
            (self.bench.on_finding)(&finding);
            self.conclusion.report(finding, &trial.steps);
        }
        Ok(())
    }

    /// A restart may end the session of the request. It may also write data, which is noise.
    fn survives_restart(&mut self, node: NodeIndex) -> Result<bool> {
        if let Some(known) = self.survives_restart {
            return Ok(known);
        }
        let mut steps = vec![Step::Kill(node), Step::AwaitReady(node, self.bench.config.recovery)];
        steps.extend([Step::send(0), Step::AwaitResponses, Step::Retry, Step::Retry]);
        steps.push(Step::Pause(REPAIR_TIME));
        let variant = self.bench.run(steps)?;
        let status = self.once.call(0).status();
        let survives = variant.log.calls.iter().any(|call| call.status() == status);
        if survives {
            self.bench.comparer.learn(&variant.state, &self.once.state);
        }
        Ok(*self.survives_restart.insert(survives))
    }

    /// Names the most similar right state, and how the data differs, unless that is acceptable.
    fn damage(&mut self, trial: &Trial) -> Result<Option<(&'static str, Difference)>> {
        let from_once = self.bench.comparer.difference(&trial.state, &self.once.state);
        if from_once.is_empty() {
            return Ok(None);
        }
        let mut differences = vec![("one undisturbed request", from_once)];
        if !trial.call(0).has_succeeded() {
            if self.twice.is_none() {
                let mut steps = serial(self.bench.config, &[0, 0], REPAIR_TIME);
                steps.push(Step::Pause(REPAIR_TIME));
                self.twice = Some(self.bench.run(steps)?);
            }
            let twice = self.twice.as_ref().expect("it has just run");
            let from_twice = self.bench.comparer.difference(&trial.state, &twice.state);
            differences.push(("two undisturbed requests", from_twice));
        }
        // A client that retries must expect a duplicate, so that is the least telling difference.
        differences.sort_by_key(|(_, rows)| (rows.has_duplicate(), rows.size()));
        let Some((_, minor)) = differences.iter().find(|(_, difference)| self.is_minor(difference))
        else {
            return Ok(differences.into_iter().next());
        };
        for table in minor.tables() {
            let note =
                format!("tolerated after interruptions: rows of `{table}`, which looks like a log");
            self.conclusion.counts.notes.insert(note);
        }
        Ok(None)
    }
}
