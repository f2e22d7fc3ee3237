//! Carries out the cases on one worker.
//!
//! Each worker records the suite once. It then repeats that run, pauses it just before the first
//! request of a case, and takes a snapshot without the suite: the *base* of the case. Cases follow
//! the order of the suite, so the repetition rarely has to start again.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use protosim_cluster::Simulation;
use protosim_cluster::config::Config;
use protosim_cluster::experiment::{Lab, Script, Snapshot};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::Time;
use protosim_traffic::state::State;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::bookkeeping::Bookkeeping;
use super::compare::Comparer;
use super::plan::{Case, Plan};
use super::proxy::{Command, Target};
use super::recording::{Recorder, Recording};
use super::script::{Conclusion, QUIET, Step};
use super::trial::{Bench, Result, Storage, script};
use super::{interruption, race};

/// The files of a failure are written while the next seeds run. Each base holds real processes.
const BASES_MAX: usize = 4;

/// Plans the cases of the calm `run`, which has ended.
pub(super) fn open(boot: Snapshot, calm: Scenario, run: &mut Simulation) -> Box<dyn Lab> {
    let config = Arc::clone(boot.config());
    let dump = config.load.races.as_ref().and_then(|races| races.dump.clone());
    let mut recording = run.observer::<Recorder>().recording.clone();
    let bookkeeping = Bookkeeping::of(&recording.exchanges);
    for statement in recording.exchanges.iter_mut().flat_map(|each| &mut each.statements) {
        bookkeeping.discount(statement);
    }
    let mut databases = run.databases();
    let mut plan = Plan::of(&recording);
    if dump.is_some() {
        let is_unreadable = |database: &mut _| run.dump(std::slice::from_ref(database)).is_err();
        for (_, database) in databases.extract_if(.., is_unreadable) {
            plan.notes.insert(format!("not compared: {database}, except through `dump`"));
        }
    }
    for (engine, reason) in run.undecoded_traffic() {
        plan.notes.insert(format!("not decoded: statements of {engine}, because of {reason}"));
        plan.caveat = Some("commits on unreadable database connections: turn off their TLS");
    }
    plan.notes.extend(databases.iter().map(|(_, database)| format!("compared: {database}")));
    for node in recording.backends.difference(&recording.web_servers) {
        if dump.is_none() && databases.iter().all(|(host, _)| host != node) {
            let name = config.name(node.number());
            plan.notes.insert(format!("not compared: any data on {name}"));
            plan.caveat = Some("the data of a server with an unknown protocol: set `dump`");
        }
    }
    let client = config.name(config.names.servers).to_owned();
    Box::new(RequestLab {
        storage: Storage { databases, command: dump, client },
        plan,
        recording,
        bookkeeping,
        config,
        boot,
        calm,
        repetition: None,
        bases: VecDeque::new(),
        failures: Vec::new(),
    })
}

struct Base {
    /// The index of the request that would have come next.
    index: usize,
    snapshot: Snapshot,
    state: Rc<State>,
}

struct RequestLab {
    config: Arc<Config>,
    boot: Snapshot,
    calm: Scenario,
    recording: Recording,
    bookkeeping: Bookkeeping,
    storage: Storage,
    plan: Plan,
    repetition: Option<Simulation>,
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

    fn stage(&mut self, scenario: &Scenario, may_reuse: bool) -> (Snapshot, Script) {
        match self.carry_out(scenario, may_reuse) {
            Ok(staged) => staged,
            Err(conclusion) => (self.boot.fork(), script(&self.config, &[], *conclusion)),
        }
    }
}

impl RequestLab {
    /// Why no case can be judged.
    fn obstacle(&self) -> Option<String> {
        if self.plan.cases.is_empty() {
            return Some(self.recording.why_useless());
        }
        if self.storage.databases.is_empty() && self.storage.command.is_none() {
            let text = "no server has PostgreSQL, MySQL, MariaDB, SQLite or Redis. Set `dump` in \
                        [workload.suite] to a command that prints the application's data";
            return Some(text.to_owned());
        }
        None
    }

    fn find(&self, name: &String) -> Result<usize> {
        let index = self.plan.names.iter().position(|other| other == name);
        index.ok_or_else(|| Conclusion::unknown(format!("the suite does not send `{name}`")).into())
    }

    fn carry_out(&mut self, scenario: &Scenario, may_reuse: bool) -> Result<(Snapshot, Script)> {
        if let Some(reason) = self.obstacle() {
            return Err(Conclusion::unknown(reason).into());
        }
        let experiment = scenario.cluster.experiment.as_ref().expect("only these are staged");
        let case = Case::deserialize(experiment).expect("scenarios are validated");
        tracing::debug!(?case, seed = scenario.seed.number(), "a case");
        let indexes = match &case {
            Case::Race([first, second]) => vec![self.find(first)?, self.find(second)?],
            Case::Interrupt(name) => vec![self.find(name)?],
            Case::Record => return Err(Box::default()),
        };
        let (mut snapshot, before) = self.base(indexes[0])?;
        let targets = Vec::from_iter(indexes.iter().map(|index| {
            let exchange = &self.recording.exchanges[*index];
            Target {
                request: Rc::clone(&exchange.request),
                server: exchange.server,
                redirects: matches!(exchange.status, Some(300..400)),
            }
        }));
        if may_reuse && let Some((_, known)) = self.failures.iter().find(|(old, _)| old == scenario)
        {
            return Ok((snapshot, script(&self.config, &targets, known.clone())));
        }

        let requests = targets.iter().map(|target| String::from_utf8_lossy(&target.request.bytes));
        let mut bench = Bench {
            config: &self.config,
            scenario,
            storage: &self.storage,
            bookkeeping: &self.bookkeeping,
            snapshot: &mut snapshot,
            before: &before,
            targets: &targets,
            comparer: Comparer::new(&before, requests.collect(), self.recording.unix_time),
        };
        bench.comparer.noisy_tables.clone_from(&self.bookkeeping.routine_tables);
        let result = if let Case::Race(_) = case {
            let is_repeated = scenario.seed.number() > self.plan.cases.len() as u64;
            race::run(&mut bench, is_repeated)
        } else {
            interruption::run(&mut bench)
        };
        let mut conclusion = result.unwrap_or_else(|early| *early);
        conclusion.caveat = self.plan.caveat.or(conclusion.caveat);
        conclusion.counts.runs = 1;
        conclusion.counts.notes.extend(self.plan.notes.iter().cloned());
        let noise = bench.comparer.noise().map(|name| format!("ignored as noise: {name}"));
        conclusion.counts.notes.extend(noise);
        if !conclusion.findings.is_empty() {
            self.failures.push((scenario.clone(), conclusion.clone()));
        }
        Ok((snapshot, script(&self.config, &targets, conclusion)))
    }

    /// The idle cluster before the request with this index, and its data.
    fn base(&mut self, index: usize) -> Result<(Snapshot, Rc<State>)> {
        if let Some(base) = self.bases.iter_mut().find(|base| base.index == index) {
            return Ok((base.snapshot.fork(), Rc::clone(&base.state)));
        }
        let moment = Time::from_ns(self.recording.exchanges[index].began.as_ns() - 1);
        self.repetition.take_if(|run| run.now() > moment);
        let repetition = self.repetition.get_or_insert_with(|| self.boot.start_calm(&self.calm));
        repetition.run_until(moment);

        // The servers finish what earlier requests have left them to do.
        let steps = vec![
            Step::Tell(Command::StopSuite),
            Step::Pause(QUIET),
            Step::Tell(Command::Disconnect),
            Step::Pause(QUIET),
        ];
        let stop = script(&self.config, &[], Conclusion { steps, ..Conclusion::default() });
        let mut run = repetition.snapshot().start(&self.calm, stop);
        run.run_until(Time::MAX);
        let mut snapshot = run.snapshot();
        let state = Rc::new(self.storage.read(&mut run)?);
        self.bases.push_front(Base { index, snapshot: snapshot.fork(), state: Rc::clone(&state) });
        self.bases.truncate(BASES_MAX);
        Ok((snapshot, state))
    }
}
