//! A *trial* runs a list of steps from the snapshot of a case, and reads the data that they leave.

use protosim_cluster::Simulation;
use protosim_cluster::config::Config;
use protosim_cluster::experiment::{Script, Snapshot};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::run::Finding;
use protosim_kernel::Exit;
use protosim_traffic::state::{Database, State, Table};
use serde_json::{Value, json};

use super::bookkeeping::{Bookkeeping, unqualified};
use super::compare::Comparer;
use super::proxy::{Call, Command, Point, Target, TrialProxy};
use super::recording::Server;
use super::script::{Conclusion, Player, QUIET, Step};

/// A bulk request may have thousands of points. Each seed tries this many, and later ones others.
const POINTS_MAX: usize = 12;

/// The error ends a case early, because a trial has crashed or its data cannot be read.
pub(crate) type Result<T> = std::result::Result<T, Box<Conclusion>>;

/// Where the application keeps its data.
#[derive(Debug)]
pub(crate) struct Storage {
    pub(crate) databases: Vec<(NodeIndex, Database)>,
    /// The user's command that prints further data.
    pub(crate) command: Option<String>,
    /// The machine on which that runs.
    pub(crate) client: String,
}

impl Storage {
    pub(crate) const fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.command.is_none()
    }

    pub(crate) fn read(&self, run: &mut Simulation) -> Result<State> {
        let unreadable = |reason: String| {
            Box::new(Conclusion::unknown(format!("cannot read the application's data: {reason}")))
        };
        let mut state = run.dump(&self.databases).map_err(|error| {
            Conclusion::unknown(format!("{error}. With `dump`, your own command can read it"))
        })?;
        for name in Vec::from_iter(state.tables.keys().cloned()) {
            if unqualified(&name) == "redis" {
                split_redis(&mut state, &name);
            }
        }
        let Some(command) = &self.command else { return Ok(state) };
        let output =
            run.exec(&self.client, command).map_err(|error| unreadable(error.to_string()))?;
        if output.exit != Some(Exit::Code(0)) {
            return Err(unreadable(format!("`dump` fails: {}", output.stderr.join("\n"))));
        }
        let mut rows: Vec<String> = output.stdout.iter().flat_map(|line| rows_of(line)).collect();
        rows.sort();
        let generated = vec!["id".to_owned(), "_id".to_owned()];
        state.tables.insert("dump".to_owned(), Table { rows, generated, ..Table::default() });
        Ok(state)
    }
}

/// Makes a table of the Redis keys with each prefix, so that noise in sessions does not hide carts.
fn split_redis(state: &mut State, table: &str) {
    let Some(mut all) = state.tables.remove(table) else { return };
    for row in std::mem::take(&mut all.rows) {
        let fields: Value = serde_json::from_str(&row).unwrap_or_default();
        let mut segments = fields["key"].as_str().unwrap_or_default().split([':', '_', '.', '/']);
        let is_word = |text: &&str| !text.is_empty() && text.chars().all(char::is_lowercase);
        let name = format!("{table}:{}", segments.find(is_word).unwrap_or("*"));
        state.tables.entry(name).or_insert_with(|| all.clone()).rows.push(row);
    }
}

/// The rows in a line of the user's dump: a JSON object, a list of them, or any other text.
fn rows_of(line: &str) -> Vec<String> {
    match serde_json::from_str(line) {
        Ok(Value::Array(items)) if items.iter().all(Value::is_object) => {
            items.iter().map(Value::to_string).collect()
        }
        Ok(object @ Value::Object(_)) => vec![object.to_string()],
        Ok(_) | Err(_) => vec![json!({ "line": line }).to_string()],
    }
}

/// A trial that has ended.
#[derive(Debug)]
pub(crate) struct Trial {
    pub(crate) steps: Vec<Step>,
    pub(crate) log: TrialProxy,
    pub(crate) state: State,
    pub(crate) ended: Time,
}

impl Trial {
    /// The first call of a request.
    pub(crate) fn call(&self, side: usize) -> &Call {
        self.log.calls.iter().find(|call| call.side == side).expect("the trial has sent it")
    }
}

/// All that the trials of one case share.
pub(crate) struct Bench<'a> {
    pub(crate) config: &'a Config,
    pub(crate) scenario: &'a Scenario,
    pub(crate) storage: &'a Storage,
    pub(crate) bookkeeping: &'a Bookkeeping,
    pub(crate) snapshot: &'a mut Snapshot,
    /// The data in that snapshot.
    pub(crate) before: &'a State,
    pub(crate) targets: &'a [Target],
    /// Learns of each violation before the case has ended.
    pub(crate) on_finding: &'a dyn Fn(&Finding),
    pub(crate) comparer: Comparer<'a>,
}

pub(crate) fn script(config: &Config, targets: &[Target], conclusion: Conclusion) -> Script {
    let proxy = TrialProxy::new(NodeIndex::new(config.names.servers), targets.to_vec());
    let epilogue = proxy.is_in_process().then_some(Step::Tell(Command::StopServing));
    Script { proxy: Box::new(proxy), coordinator: Box::new(Player::new(conclusion, epilogue)) }
}

/// Takes the `steps`, but not the end of the run, so that a snapshot of it can begin other trials.
pub(crate) fn play(
    snapshot: &mut Snapshot,
    scenario: &Scenario,
    targets: &[Target],
    steps: Vec<Step>,
) -> Simulation {
    let proxy = TrialProxy::new(NodeIndex::new(snapshot.config().names.servers), targets.to_vec());
    let player = Player::new(Conclusion { steps, ..Conclusion::default() }, None);
    let script = Script { proxy: Box::new(proxy), coordinator: Box::new(player) };
    let mut run = snapshot.start(scenario, script);
    let mut time = Time::ZERO;
    while !run.has_ended() && (time == Time::ZERO || !run.coordinator::<Player>().is_done()) {
        time = time.plus(QUIET);
        run.run_until(time);
    }
    run
}

/// Fails if a run has not taken all its `steps`. The run of the seed then repeats them, and so reports
/// a crash like any other run.
pub(crate) fn require_completion(run: &mut Simulation, steps: &[Step]) -> Result<()> {
    if run.has_violation() || !run.coordinator::<Player>().is_done() {
        let reason = format!("a trial has ended early: {}", run.interruption());
        return Err(Box::new(Conclusion { steps: steps.to_vec(), ..Conclusion::unknown(reason) }));
    }
    Ok(())
}

/// The steps that send these requests one at a time, until one fails.
pub(crate) fn serial(config: &Config, sides: &[usize], gap: Span) -> Vec<Step> {
    let mut steps = Vec::new();
    for side in sides {
        if !steps.is_empty() {
            steps.extend([Step::RequireSuccess, Step::Pause(gap.max(config.load.settle))]);
        }
        steps.extend([Step::send(*side), Step::AwaitResponses]);
    }
    steps
}

impl Bench<'_> {
    pub(crate) fn run(&mut self, mut steps: Vec<Step>) -> Result<Trial> {
        let is_in_process = self.targets[0].server == Server::InProcess;
        if is_in_process {
            steps.push(Step::AwaitBackground);
        }
        // The suite must stay alive until the data has been read, since it may run its own database.
        let mut run = play(self.snapshot, self.scenario, self.targets, steps.clone());
        if !is_in_process {
            run.run_until(Time::MAX);
        }
        require_completion(&mut run, &steps)?;
        let mut log = run.world().monitor().proxy::<TrialProxy>().clone();
        for query in log.calls.iter_mut().flat_map(|call| &mut call.activity.queries) {
            self.bookkeeping.discount(&mut query.statement);
        }
        let statuses = Vec::from_iter(log.calls.iter().map(Call::status));
        let ended = run.coordinator::<Player>().last_step_at();
        tracing::debug!(?steps, ?statuses, %ended, "a trial");
        // Reading the data costs as much as a request, and a serial order that fails needs none.
        let is_abandoned = steps.iter().any(|step| matches!(step, Step::RequireSuccess))
            && log.calls.first().is_some_and(|call| !call.has_succeeded());
        let state = if is_abandoned { State::default() } else { self.storage.read(&mut run)? };
        Ok(Trial { steps, log, ended, state })
    }

    /// The committed data while the first request waits at a point, if it gets there.
    pub(crate) fn state_at(&mut self, point: &Point) -> Option<State> {
        let hold = Step::Tell(Command::HoldAt(point.clone()));
        let conclusion = Conclusion {
            steps: vec![hold, Step::send(0), Step::AwaitHold],
            ..Conclusion::default()
        };
        let mut run =
            self.snapshot.start(self.scenario, script(self.config, self.targets, conclusion));
        while !run.has_ended() && run.world().monitor().proxy::<TrialProxy>().hold.is_none() {
            run.run_until(run.now().plus(QUIET));
        }
        self.storage.read(&mut run).ok()
    }

    /// Runs a *variant* of a serial trial: the same requests later, with other random numbers, and
    /// with a `delay` at the end for background work. Whatever differs between the two is noise,
    /// which later comparisons ignore.
    pub(crate) fn learn_from_variant(&mut self, original: &Trial, delay: Span) -> Result<Trial> {
        // Many timestamps count whole seconds.
        let second = Span::from_ms(1_100);
        let sides = Vec::from_iter(original.log.calls.iter().map(|call| call.side));
        let seed = self.scenario.seed.derive("twin", delay.as_ns()).number();
        let mut steps = vec![
            Step::Tell(Command::Reseed(seed)),
            Step::Tell(Command::ReseedSuite),
            Step::Pause(second),
        ];
        steps.extend(serial(self.config, &sides, second));
        steps.push(Step::Pause(delay));
        let variant = self.run(steps)?;
        if variant.log.calls.iter().map(Call::status).eq(original
            .log
            .calls
            .iter()
            .map(Call::status))
        {
            self.comparer.learn(&variant.state, &original.state);
        }
        Ok(variant)
    }

    /// The points that this seed tries.
    pub(crate) fn sample<T>(&self, mut points: Vec<T>, conclusion: &mut Conclusion) -> Vec<T> {
        let stream = &mut self.scenario.seed.stream("hold points");
        while points.len() > POINTS_MAX {
            points.remove(stream.place(points.len()));
            conclusion.caveat = Some("all writes of a long request: later seeds try others");
        }
        points
    }
}
