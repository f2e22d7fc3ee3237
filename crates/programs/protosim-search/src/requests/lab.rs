//! Carries out the cases on one worker.
//!
//! Each worker records the suite once. For a case, it returns to the moment just before the first
//! request, and takes a snapshot in which the suite does not go on: the *base* of the case.

use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use protosim_cluster::Simulation;
use protosim_cluster::config::Config;
use protosim_cluster::experiment::{Lab, Script, Snapshot};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{NodeIndex, NodeSet, Time};
use protosim_engine::run::{Finding, PairResult};
use protosim_traffic::state::{Database, State};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::bookkeeping::Bookkeeping;
use super::borrowing::borrow;
use super::compare::Comparer;
use super::lookups::Lookups;
use super::plan::{Case, Plan, first_cases, names};
use super::proxy::{Command, Target, TrialProxy};
use super::recording::{Exchange, Recorder, Recording, Server};
use super::repetition::Repetition;
use super::script::{Conclusion, QUIET, Step};
use super::trial::{Bench, Result, Storage, play, script};
use super::{interruption, limit, race};

/// The files of a failure are written while the next seeds run. Each base holds real processes.
const BASES_MAX: usize = 4;

/// Records the calm `run`, and plans its cases.
pub(super) fn open(boot: Snapshot, calm: Scenario, run: &mut Simulation) -> Box<dyn Lab> {
    let config = Arc::clone(boot.config());
    let repetition = Repetition::record(boot, calm, run);
    let mut recording = run.observer::<Recorder>().recording.clone();
    let plain_names = names(&recording.exchanges);
    recording.hide_in_routes(&config.secrets);
    let bookkeeping = Bookkeeping::of(&recording.exchanges);
    for statement in recording.exchanges.iter_mut().flat_map(|each| &mut each.statements) {
        bookkeeping.discount(statement);
    }
    let mut plan = Plan { plain_names, ..Plan::of(&recording) };
    if config.command.is_some() {
        if let Some(violation) = run.first_violation() {
            let headline = &violation.message.headline;
            plan.notes.insert(format!(
                "warning: the tests fail without any race, and may make fewer requests. {headline}"
            ));
        }
        let first = first_cases(&plan.cases);
        if first < plan.cases.len() {
            plan.notes
                .insert(format!("plan: by default the first {first}, and all with `--duration`"));
        }
    }
    for (engine, reason) in run.undecoded_traffic() {
        plan.notes.insert(format!("not decoded: statements of {engine}, because of {reason}"));
        plan.caveat = Some("commits on unreadable database connections: turn off their TLS");
    }

    // A test runner creates its databases, and drops them at its end. So each base has its own.
    let mut shared_storage = None;
    if !recording.is_in_process() {
        let databases = run.databases();
        let storage = storage(&config, run, databases, &mut plan.notes);
        for node in recording.backends.difference(&recording.web_servers) {
            if storage.command.is_none() && storage.databases.iter().all(|(host, _)| host != node) {
                let name = config.name(node.number());
                plan.notes.insert(format!("not compared: any data on {name}"));
                plan.caveat = Some("the data of a server with an unknown protocol: set `dump`");
            }
        }
        shared_storage = Some(Rc::new(storage));
    }
    Box::new(RequestLab {
        config,
        recording,
        bookkeeping,
        shared_storage,
        plan,
        repetition,
        bases: VecDeque::new(),
        failures: Vec::new(),
    })
}

/// The way to read these databases and the user's `dump`. The `notes` get its description.
fn storage(
    config: &Config,
    run: &mut Simulation,
    mut databases: Vec<(NodeIndex, Database)>,
    notes: &mut BTreeSet<String>,
) -> Storage {
    let command = config.load.races.as_ref().and_then(|races| races.dump.clone());
    if command.is_some() {
        let is_unreadable = |database: &mut _| run.dump(std::slice::from_ref(database)).is_err();
        for (_, database) in databases.extract_if(.., is_unreadable) {
            notes.insert(format!("not compared: {database}, except through `dump`"));
        }
    }
    for (node, database) in &databases {
        // Each test may have a file of its own.
        if node.number() >= config.names.servers {
            notes.insert("compared: the SQLite database of each test".to_owned());
        } else {
            notes.insert(format!("compared: {database}"));
        }
    }
    Storage { databases, command, client: config.name(config.names.servers).to_owned() }
}

struct Base {
    /// The index of the request that would have come next.
    index: usize,
    snapshot: Snapshot,
    storage: Rc<Storage>,
    state: State,
    notes: BTreeSet<String>,
}

struct RequestLab {
    config: Arc<Config>,
    recording: Recording,
    bookkeeping: Bookkeeping,
    /// The storage of an application that runs as a separate server, which all bases share. `None`
    /// if the application runs inside the test process.
    shared_storage: Option<Rc<Storage>>,
    plan: Plan,
    repetition: Repetition,
    /// The most recently used one comes first.
    bases: VecDeque<Base>,
    /// Reports run a failing scenario several times, and need only its staged trial.
    failures: Vec<(Scenario, Conclusion)>,
}

impl Lab for RequestLab {
    fn plan(&self) -> Vec<Value> {
        if self.obstacle().is_some() {
            return vec![json!(Case::Record)];
        }
        self.plan.cases.iter().map(|case| json!(case)).collect()
    }

    fn stage(
        &mut self,
        scenario: &Scenario,
        may_reuse: bool,
        on_finding: &dyn Fn(&Finding),
    ) -> (Snapshot, Script) {
        match self.carry_out(scenario, may_reuse, on_finding) {
            Ok(staged) => staged,
            Err(mut conclusion) => {
                conclusion.unattached_plugins.extend(self.recording.unattached_plugins.clone());
                (self.repetition.boot(), script(&self.config, &[], *conclusion))
            }
        }
    }
}

impl RequestLab {
    /// Why no case can be judged.
    fn obstacle(&self) -> Option<String> {
        if self.plan.cases.is_empty() {
            return Some(self.recording.why_useless());
        }
        if self.shared_storage.as_ref().is_some_and(|storage| storage.is_empty()) {
            let text = "no server has PostgreSQL, MySQL, MariaDB, SQLite or Redis. Set `dump` in \
                        [workload.suite] to a command that prints the application's data";
            return Some(text.to_owned());
        }
        None
    }

    fn find(&self, name: &String) -> Result<usize> {
        let among = |names: &[String]| names.iter().position(|other| other == name);
        let index = among(&self.plan.names).or_else(|| among(&self.plan.plain_names));
        index.ok_or_else(|| Conclusion::unknown(format!("the suite does not send `{name}`")).into())
    }

    fn carry_out(
        &mut self,
        scenario: &Scenario,
        may_reuse: bool,
        on_finding: &dyn Fn(&Finding),
    ) -> Result<(Snapshot, Script)> {
        if let Some(reason) = self.obstacle() {
            return Err(Conclusion::unknown(reason).into());
        }
        let experiment = scenario.cluster.experiment.as_ref().expect("only these are staged");
        let case = Case::deserialize(experiment).expect("scenarios are validated");
        tracing::debug!(?case, seed = scenario.seed.number(), "a case");
        let indexes = match &case {
            Case::Race([first, second]) => vec![self.find(first)?, self.find(second)?],
            Case::Limit(name) => vec![self.find(name)?; 2],
            Case::Interrupt(name) => vec![self.find(name)?],
            Case::Record => return Err(Box::default()),
        };
        self.move_base_to_front(indexes[0])?;
        let mut targets = self.targets(&indexes, &self.bases[0].state);
        let base = &mut self.bases[0];
        let mut snapshot = base.snapshot.fork();
        let mut before = Cow::Borrowed(&base.state);
        if let Case::Limit(_) = case {
            let no_limit =
                Conclusion { result: Some(PairResult::NoLimit), ..Conclusion::default() };
            let approach = limit::approach(&mut snapshot, scenario, &targets[0]);
            let (mut run, calls) =
                match approach.and_then(|found| found.ok_or_else(|| no_limit.into())) {
                    Ok(found) => found,
                    Err(mut conclusion) => {
                        self.summarize(&case, &mut conclusion);
                        return Ok((snapshot, script(&self.config, &targets, *conclusion)));
                    }
                };
            snapshot = run.snapshot();
            before = Cow::Owned(base.storage.read(&mut run)?);
            for target in &mut targets {
                target.earlier_calls = calls;
            }
        }
        if may_reuse && let Some((_, known)) = self.failures.iter().find(|(old, _)| old == scenario)
        {
            return Ok((snapshot, script(&self.config, &targets, known.clone())));
        }

        let requests = targets.iter().map(|target| String::from_utf8_lossy(&target.request.bytes));
        let mut bench = Bench {
            config: &self.config,
            scenario,
            storage: &base.storage,
            bookkeeping: &self.bookkeeping,
            snapshot: &mut snapshot,
            before: &before,
            targets: &targets,
            on_finding,
            comparer: Comparer::new(&before, requests.collect(), self.recording.unix_time),
        };
        bench.comparer.noisy_tables.clone_from(&self.bookkeeping.routine_tables);
        let result = if let Case::Interrupt(_) = case {
            interruption::run(&mut bench)
        } else {
            let is_repeated = scenario.seed.number() > self.plan.cases.len() as u64;
            race::run(&mut bench, is_repeated)
        };
        let mut conclusion = result.unwrap_or_else(|early| *early);
        let noise = bench.comparer.noise().map(|name| format!("ignored as noise: {name}"));
        conclusion.counts.notes.extend(noise);
        self.summarize(&case, &mut conclusion);
        if !conclusion.findings.is_empty() {
            self.failures.push((scenario.clone(), conclusion.clone()));
        }
        Ok((snapshot, script(&self.config, &targets, conclusion)))
    }

    /// Adds what the summary of a sweep says about the plan, and about this case of it.
    fn summarize(&self, case: &Case, conclusion: &mut Conclusion) {
        conclusion.caveat = self.plan.caveat.or(conclusion.caveat);
        conclusion.unattached_plugins.extend(self.recording.unattached_plugins.clone());
        let pairs = self.plan.pairs_with(case, conclusion.result.unwrap_or(PairResult::NotJudged));
        let counts = &mut conclusion.counts;
        counts.runs = 1;
        counts.notes.extend(self.plan.notes.union(&self.bases[0].notes).cloned());
        counts.add_pairs(&self.plan.routes, &pairs);
    }

    /// The requests with these indexes, as they can be sent in the `state` before the first.
    fn targets(&self, indexes: &[usize], state: &State) -> Vec<Target> {
        let host = &self.recording.exchanges[indexes[0]];
        let lookups =
            |each: &Exchange| Lookups::of(&each.request, &each.statements, &self.plan.tables);
        let target = |index: &usize| {
            let exchange = &self.recording.exchanges[*index];
            let Exchange { request, server, test, status, .. } = exchange;
            let is_borrowed = *server == Server::InProcess
                && self.plan.tests.get(index) != self.plan.tests.get(&indexes[0]);
            Target {
                request: if is_borrowed {
                    let guest = (&**request, &lookups(exchange));
                    Rc::new(borrow(guest, (&host.request, &lookups(host)), state))
                } else {
                    Rc::clone(request)
                },
                server: *server,
                test: test.clone(),
                redirects: matches!(status, Some(300..400)),
                only_reads: exchange.is_reader(),
                earlier_calls: 0,
            }
        };
        indexes.iter().map(target).collect()
    }

    fn move_base_to_front(&mut self, index: usize) -> Result<()> {
        let known = self.bases.iter().position(|base| base.index == index);
        let base = match known.and_then(|position| self.bases.remove(position)) {
            Some(base) => base,
            None => self.base(index)?,
        };
        self.bases.push_front(base);
        self.bases.truncate(BASES_MAX);
        Ok(())
    }

    /// The idle cluster before the request with this index, and its data.
    fn base(&mut self, index: usize) -> Result<Base> {
        let exchange = &self.recording.exchanges[index];
        let mut snapshot = self.repetition.snapshot_at(exchange.eve());
        // The servers finish what earlier requests have left them to do.
        let steps = if exchange.server == Server::InProcess {
            vec![Step::Tell(Command::Serve), Step::AwaitServing, Step::Pause(QUIET)]
        } else {
            let [stop, disconnect] = [Command::StopSuite, Command::Disconnect].map(Step::Tell);
            vec![stop, Step::Pause(QUIET), disconnect, Step::Pause(QUIET)]
        };
        let mut run = play(&mut snapshot, self.repetition.calm(), &[], steps);

        let mut notes = BTreeSet::new();
        let storage = if let Some(storage) = &self.shared_storage {
            run.run_until(Time::MAX);
            Rc::clone(storage)
        } else {
            require_server(&run)?;
            let mut databases = run.databases_of(NodeSet::first(self.config.names.servers + 1));
            // Earlier tests have left files behind.
            let is_used = |file: &str| exchange.files.is_empty() || exchange.files.contains(file);
            databases.retain(|(_, database)| database.file().is_none_or(is_used));
            Rc::new(storage(&self.config, &mut run, databases, &mut notes))
        };
        if storage.is_empty() {
            let text = "the application has no data in PostgreSQL, MySQL or Redis, and no SQLite \
                        database that can be read. Only with Python may that be in memory";
            return Err(Conclusion::unknown(text.to_owned()).into());
        }
        let snapshot = run.snapshot();
        Ok(Base { index, snapshot, state: storage.read(&mut run)?, storage, notes })
    }
}

/// Fails unless the suite's process has become a server.
fn require_server(run: &Simulation) -> Result<()> {
    let proxy = run.world().monitor().proxy::<TrialProxy>();
    match proxy.obstacle() {
        None if proxy.is_serving => Ok(()),
        None => {
            Err(Conclusion::unknown("the test process did not become a server".to_owned()).into())
        }
        Some(reason) => Err(Conclusion::unknown(reason.to_owned()).into()),
    }
}
