//! The system under test without its types: its code and its service behind one interface.
//!
//! Sweeps, the shrinker, reports and the command line know nothing else of a system. So they are
//! compiled once, and a system adds little more than its own code and the event loop.
//!
//! The *service* is the value that defines a test, such as a cluster's configuration. `System::new`
//! copies the constants and plain functions of the system `G` into fields. What needs the service
//! or a typed scenario goes through `Interface`.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;

use crate::command;
use crate::engine::process::Kinds;
use crate::engine::{Mutation, PacketFault, PacketName, Seed, Span};
use crate::faults::Fault;
use crate::format;
use crate::names::Party;
use crate::run::history::ClientHistory;
use crate::run::{
    Cancellation, Controls, Costs, Description, Finding, HostChanges, Listener, Outcome, Purpose,
    Watch, downcast,
};
use crate::scenario::untyped::SectionTypes;
use crate::scenario::validate::Validation;
use crate::scenario::{Overrides, Scenario};
use crate::sut::{
    self, ExplanationStyle, ReplayOption, Reporting, Runner as _, ScenarioRules, Search, SeedPlan,
    ShrinkStrategy, Subject, SystemUnderTest,
};

/// The names that a system uses.
#[derive(Clone, Copy, Debug)]
pub struct Names {
    /// The name of the command, and of its directory below `target/`.
    pub name: &'static str,
    /// The command line that starts this program again, with its profile and options.
    pub command: &'static str,
    /// The directory of regressions.
    pub regressions: &'static str,
    /// The directory of all scenarios that a sweep replays first.
    pub scenarios: &'static str,
    /// The kinds of messages, events and disk zones.
    pub kinds: Kinds,
}

/// A system under test and its service. Copies share them.
#[derive(Clone, Debug)]
pub struct System {
    interface: Arc<dyn Interface>,
    /// The deliberate bug that each new runner gets.
    mutation: Option<Mutation>,
    /// Whether runners may skip work that an earlier run has done with the same inputs.
    may_reuse: bool,
    /// The limit that each new runner gets for its waits.
    wait_max: Option<Span>,
    /// What the costs of each new runner count as.
    purpose: Purpose,
    /// Whether each new runner makes trials.
    is_trial: bool,
    names: Names,
    /// Ends the system's runs early.
    pub cancellation: Cancellation,
    /// The options before the subcommand, which commands in reports repeat.
    pub options: Vec<String>,
    /// The command line under test, if there is one. Its scenarios have it in `cluster.command`.
    pub tested_command: Option<String>,
    /// Gives the command of a stored scenario the form of [`Self::tested_command`], which has
    /// placeholders for the secrets of the present environment.
    pub conceal_command: fn(String) -> String,
    /// The directory of the file that describes the system, which may have regressions too.
    pub home: Option<PathBuf>,
    /// Further options for the second process, in which a sweep repeats some seeds.
    pub cross_check_options: Vec<&'static str>,
    /// How explanations present the steps of a node.
    pub explanation_style: ExplanationStyle,
    /// The system's own options of `replay` that a failure report recommends.
    pub replay_options: &'static [ReplayOption],
    /// The relative cost of a run, which divides budgets that count runs.
    pub run_cost: u64,
    /// The number of additional seeds under which a shrunk regression runs.
    pub regression_seeds: u64,
    /// The order of the shrinker's passes.
    pub shrink_strategy: ShrinkStrategy,
    /// The mutations that take effect in every run with requests.
    pub certain_mutations: &'static [Mutation],
    /// The deliberate bugs that `mutate` tries.
    pub mutations: Vec<Mutation>,
    /// The coverage marks that a sweep must reach.
    pub required_marks: Vec<&'static str>,
    /// The settings that the test fixes, and that the shrinker must keep.
    pub fixed: Overrides,
    /// Whether a scenario may contain this kind of fault.
    pub has_fault: fn(&Fault) -> bool,
    /// The words that a report highlights, given a finding and its readable message.
    pub words_for: fn(&Finding, &str) -> Vec<String>,
    /// The operations that a finding and its readable message mention.
    pub operations_in: fn(&Finding, &str) -> BTreeSet<u64>,
    /// Rewrites a conditional operation as one with the same effect and no condition.
    pub unconditional: fn(&str) -> Option<String>,
    /// The sender and the receiver of a kind of message.
    pub ends_of: fn(u8) -> (Party, Party),
    /// The nodes that emit a kind of event.
    pub emitter_of: fn(u8) -> Party,
    /// The counter behind the identity of a kind of event, if it has one.
    pub event_subject: fn(u8) -> Option<Subject>,
    /// The counter behind the identity of a kind of message.
    pub message_subject: fn(u8) -> Subject,
    /// The types of the system's sections of a scenario.
    pub section_types: Arc<SectionTypes>,
}

impl System {
    /// A finding's `message` in the words of the user. The machine of a test command needs no name.
    #[must_use]
    pub fn readable(&self, message: &Description, servers: u8) -> Description {
        let mut message = self.interface.readable(message, servers);
        if self.tested_command.is_some() {
            message.edit_narration(|text| *text = format::without_test_machine(text));
        }
        message
    }

    /// Clusters of `G` that run `service`.
    #[must_use]
    pub fn new<G: Search + ScenarioRules + Reporting>(service: G::Service) -> Self {
        Self::with_options::<G>(service, Vec::new())
    }

    /// As [`Self::new`], for a program whose `options` before the subcommand have decided what the
    /// system is. Commands in reports repeat them.
    #[must_use]
    pub fn with_options<G: Search + ScenarioRules + Reporting>(
        service: G::Service,
        options: Vec<String>,
    ) -> Self {
        Self::with_command::<G>(service, command::complete(G::COMMAND, G::VARIABLES), options)
    }

    /// As [`Self::with_options`], for a program that `command` starts.
    #[must_use]
    pub fn with_command<G: Search + ScenarioRules + Reporting>(
        service: G::Service,
        mut command: String,
        options: Vec<String>,
    ) -> Self {
        for option in &options {
            command.push(' ');
            command.push_str(&command::argument(option.as_ref()));
        }
        // Leaking keeps `Names` copyable. A program creates only a few systems.
        let command = command.leak();

        let kinds = Kinds::of::<G::Node>();

        Self {
            mutation: None,
            may_reuse: false,
            tested_command: None,
            conceal_command: std::convert::identity,
            home: None,
            wait_max: None,
            purpose: Purpose::default(),
            is_trial: false,
            cancellation: G::cancellation(&service),
            names: Names {
                name: G::NAME,
                command,
                regressions: G::REGRESSIONS,
                scenarios: G::SCENARIOS,
                kinds,
            },
            options,
            cross_check_options: Vec::new(),
            explanation_style: G::EXPLANATION_STYLE,
            replay_options: G::REPLAY_OPTIONS,
            run_cost: G::TUNING.run_cost,
            regression_seeds: G::TUNING.regression_seeds,
            shrink_strategy: G::TUNING.shrink,
            certain_mutations: G::CERTAIN_MUTATIONS,
            mutations: G::mutations(),
            required_marks: G::required_marks(&service),
            fixed: G::fixed(&service),
            has_fault: G::has_fault,
            words_for: G::words_for,
            operations_in: G::operations_in,
            unconditional: G::unconditional,
            ends_of: G::ends_of,
            emitter_of: G::emitter_of,
            event_subject: G::event_subject,
            message_subject: G::message_subject,
            section_types: Arc::new(SectionTypes::of::<G>()),
            interface: Arc::new(Typed::<G> { service }),
        }
    }

    /// The names that the system uses.
    #[must_use]
    pub const fn names(&self) -> Names {
        self.names
    }

    /// Returns a copy of this system with a deliberate bug in its servers.
    #[must_use]
    pub fn with(&self, mutation: Mutation) -> Self {
        Self { mutation: Some(mutation), ..self.clone() }
    }

    /// Returns a copy of this system for many runs that begin alike: see [`Controls::may_reuse`].
    #[must_use]
    pub fn reusing(&self) -> Self {
        Self { may_reuse: true, ..self.clone() }
    }

    /// Returns a copy of this system whose runs count under `purpose`.
    #[must_use]
    pub fn for_purpose(&self, purpose: Purpose) -> Self {
        Self { purpose, ..self.clone() }
    }

    /// Returns a copy of this system whose runs are trials: see [`Controls::is_trial`].
    #[must_use]
    pub fn for_trials(&self) -> Self {
        Self { is_trial: true, ..self.clone() }
    }

    /// Returns a copy of this system that gives up sooner: see [`Controls::wait_max`].
    #[must_use]
    pub fn waiting_at_most(&self, wait: Span) -> Self {
        Self { wait_max: Some(wait), ..self.clone() }
    }

    /// Whether a user notices each further run, as with real programs.
    #[must_use]
    pub const fn has_costly_runs(&self) -> bool {
        self.run_cost > 1
    }

    /// Whether the system's scenarios may have [branches](crate::scenario::Branch), so that a
    /// search can be guided. That needs many cheap runs, and servers whose state is visible.
    #[must_use]
    pub const fn can_branch(&self) -> bool {
        !self.has_costly_runs()
    }

    /// Whether the test has clients.
    #[must_use]
    pub fn has_clients(&self) -> bool {
        self.fixed.clients != Some(0)
    }

    /// A runner of scenarios.
    #[must_use]
    pub fn runner(&self) -> Runner {
        let mut runner = self.interface.any_runner();
        runner.controls().mutation = self.mutation;
        runner.controls().may_reuse = self.may_reuse;
        runner.controls().wait_max = self.wait_max;
        runner.controls().purpose = self.purpose;
        runner.controls().is_trial = self.is_trial;
        runner
    }
}

impl Deref for System {
    type Target = dyn Interface;

    fn deref(&self) -> &Self::Target {
        &*self.interface
    }
}

/// What the framework asks of a system. The methods are those of the traits in [`sut`].
pub trait Interface: Debug + Send + Sync {
    /// Draws the scenario of a seed.
    fn draw(&self, seed: Seed, overrides: &Overrides) -> Scenario;

    /// Does what all seeds of a sweep need, such as a boot.
    fn begin_sweep(&self, jobs: usize);

    /// Adds what the system fixes to a scenario that was read from a file.
    fn complete(&self, scenario: &mut Scenario);

    /// Adds what another process needs to repeat the runs so far.
    fn record(&self, scenario: &mut Scenario);

    /// Replaces what the seed decides by the choices that are most likely to violate `property`.
    fn assume_worst(&self, property: &str, scenario: &mut Scenario);

    /// Adds observers that explain the failure of a shrunk scenario, but are too slow for a search.
    fn instrument(&self, scenario: &mut Scenario);

    /// Reports values of a scenario that make no sense together.
    fn validate(&self, scenario: &Scenario, validation: &mut Validation<'_>);

    /// Whether the test allows a search to add this fault to a scenario.
    fn allows(&self, fault: &Fault) -> bool;

    /// Whether a correct cluster survives this fault in addition to any others of `scenario`.
    fn survives(&self, scenario: &Scenario, fault: &Fault) -> bool;

    /// Why the options of this command rule out a stored scenario, if they do.
    fn exclusion(&self, scenario: &Scenario) -> Option<String>;

    /// How many seeds have planned experiments, if any. The first call may take a whole run.
    fn seed_plan(&self, overrides: &Overrides) -> Option<SeedPlan>;

    /// Whether a violation of `property` in `scenario` comes from a controlled experiment. Such a
    /// scenario needs no shrinking, and the finding explains itself.
    fn is_experiment(&self, scenario: &Scenario, property: &str) -> bool;

    /// Whether it is clear without a run that `scenario` cannot violate `property`.
    fn rules_out(&self, scenario: &Scenario, property: &str) -> bool;

    /// Checks the settings of the command line.
    ///
    /// # Errors
    ///
    /// When a setting cannot apply.
    fn check_overrides(&self, overrides: &Overrides) -> Result<(), String>;

    /// The first lines in the report of a passing run, as labels and values.
    fn overview(&self, outcome: &Outcome) -> Vec<(&'static str, String)>;

    /// What the runs have depended on besides their scenarios, as names and values.
    fn environment(&self) -> Vec<(String, String)>;

    /// Looks for changes among the host's files that the runs have depended on.
    fn check_host(&self);

    /// The changes that [`Self::check_host`] or a run has found.
    fn host_changes(&self) -> HostChanges;

    /// What the runs so far have cost.
    fn costs(&self) -> Costs;

    /// Adds work outside of the runs to [`Self::costs`], if the system measures those.
    fn add_costs(&self, costs: &Costs);

    /// A new runner with default controls.
    fn any_runner(&self) -> Box<dyn AnyRunner>;

    /// Checks the text of an operation: see [`sut::Operations::parse_operation`].
    ///
    /// # Errors
    ///
    /// When the clients of this scenario can request no such operation.
    fn check_operation(&self, scenario: &Scenario, text: &str) -> Result<(), String>;

    /// Replaces the identities in the message of a finding by names.
    fn readable(&self, message: &Description, servers: u8) -> Description;

    /// Further lines that explain the terms of a finding.
    fn glossary(&self, scenario: &Scenario, finding: &Finding) -> String;

    /// How long a server is silent before others suspect it.
    fn suspicion(&self, scenario: &Scenario) -> Span;
}

/// Runs the scenarios of a system, one after the other in the same memory.
pub type Runner = Box<dyn AnyRunner>;

impl dyn AnyRunner {
    /// Runs `scenario` and lets a listener watch it. If the run must start again, as after a new
    /// spin loop of a program, it gets a new listener.
    pub fn run_watched<L: Listener>(
        &mut self,
        scenario: &Scenario,
        listener: impl Fn() -> L,
    ) -> (Outcome, L) {
        loop {
            let (outcome, listener, _) = self.run_boxed(scenario, Box::new(listener()), false);
            if !std::mem::take(&mut self.controls().needs_new_listener) {
                return (outcome, downcast(listener));
            }
        }
    }

    /// Repeats a run with a listener, and returns the history of the clients.
    pub fn run_with_history<L: Listener>(
        &mut self,
        scenario: &Scenario,
        listener: L,
    ) -> (Outcome, L, Box<dyn ClientHistory>) {
        let (outcome, listener, history) = self.run_boxed(scenario, Box::new(listener), true);
        (outcome, downcast(listener), history)
    }

    /// Runs `scenario`, and returns each packet that was lost, duplicated or delayed by chance.
    pub fn run_recorded(
        &mut self,
        scenario: &Scenario,
    ) -> (Outcome, Vec<(PacketName, PacketFault)>) {
        self.controls().recorded = Some(Vec::new());
        let outcome = self.run(scenario);
        (outcome, self.controls().recorded.take().unwrap_or_default())
    }
}

/// A [`sut::Runner`] as an object.
pub trait AnyRunner {
    /// Runs `scenario` without a listener.
    fn run(&mut self, scenario: &Scenario) -> Outcome;

    /// Runs `scenario` and lets `listener` watch it. Records the clients' history if `has_history`
    /// is set.
    fn run_boxed(
        &mut self,
        scenario: &Scenario,
        listener: Box<dyn Listener>,
        has_history: bool,
    ) -> (Outcome, Box<dyn Listener>, Box<dyn ClientHistory>);

    /// Says why two runs of `scenario` differ, if the system can find out.
    fn explain_difference(&mut self, scenario: &Scenario) -> Option<String>;

    /// The settings for all later runs.
    fn controls(&mut self) -> &mut Controls;
}

/// Implements [`Interface`] by restoring the types of each scenario, and calling `G`.
#[derive(Debug)]
struct Typed<G: SystemUnderTest> {
    service: G::Service,
}

impl<G: Search + ScenarioRules + Reporting> Interface for Typed<G> {
    fn draw(&self, seed: Seed, overrides: &Overrides) -> Scenario {
        G::draw(&self.service, seed, overrides).untyped()
    }

    fn begin_sweep(&self, jobs: usize) {
        G::begin_sweep(&self.service, jobs);
    }

    fn complete(&self, scenario: &mut Scenario) {
        scenario.cluster.edit(|cluster| G::complete(&self.service, cluster));
    }

    fn assume_worst(&self, property: &str, scenario: &mut Scenario) {
        let typed = scenario.typed();
        scenario.cluster.edit(|cluster| G::assume_worst(&self.service, property, &typed, cluster));
    }

    fn instrument(&self, scenario: &mut Scenario) {
        let typed = scenario.typed();
        scenario.cluster.edit(|cluster| G::instrument(&self.service, &typed, cluster));
    }

    fn record(&self, scenario: &mut Scenario) {
        scenario.cluster.edit(|cluster| G::record(&self.service, cluster));
    }

    fn validate(&self, scenario: &Scenario, validation: &mut Validation<'_>) {
        G::validate(&self.service, &scenario.typed(), validation);
    }

    fn seed_plan(&self, overrides: &Overrides) -> Option<SeedPlan> {
        G::seed_plan(&self.service, overrides)
    }

    fn is_experiment(&self, scenario: &Scenario, property: &str) -> bool {
        G::is_experiment(&scenario.typed(), property)
    }

    fn rules_out(&self, scenario: &Scenario, property: &str) -> bool {
        G::rules_out(&self.service, &scenario.typed(), property)
    }

    fn allows(&self, fault: &Fault) -> bool {
        G::allows(&self.service, fault)
    }

    fn survives(&self, scenario: &Scenario, fault: &Fault) -> bool {
        G::survives(scenario.cluster.get(), scenario.budget.get(), fault)
    }

    fn exclusion(&self, scenario: &Scenario) -> Option<String> {
        G::exclusion(&self.service, &scenario.typed())
    }

    fn check_overrides(&self, overrides: &Overrides) -> Result<(), String> {
        G::check_overrides(&self.service, overrides)
    }

    fn overview(&self, outcome: &Outcome) -> Vec<(&'static str, String)> {
        G::overview(&self.service, outcome)
    }

    fn environment(&self) -> Vec<(String, String)> {
        G::environment(&self.service)
    }

    fn check_host(&self) {
        G::check_host(&self.service);
    }

    fn host_changes(&self) -> HostChanges {
        G::host_changes(&self.service)
    }

    fn costs(&self) -> Costs {
        G::costs(&self.service)
    }

    fn add_costs(&self, costs: &Costs) {
        G::add_costs(&self.service, costs);
    }

    fn any_runner(&self) -> Box<dyn AnyRunner> {
        Box::new(TypedRunner::<G> { runner: G::Runner::new(&self.service) })
    }

    fn check_operation(&self, scenario: &Scenario, text: &str) -> Result<(), String> {
        G::parse_operation(&self.service, scenario.cluster.get(), text).map(drop)
    }

    fn readable(&self, message: &Description, servers: u8) -> Description {
        let mut message = message.clone();
        message.edit_strings(|text| *text = G::readable(text, servers));
        message
    }

    fn glossary(&self, scenario: &Scenario, finding: &Finding) -> String {
        G::glossary(&self.service, &scenario.typed(), finding)
    }

    fn suspicion(&self, scenario: &Scenario) -> Span {
        G::suspicion(scenario.cluster.get())
    }
}

struct TypedRunner<G: Search> {
    runner: G::Runner,
}

impl<G: Search> AnyRunner for TypedRunner<G> {
    fn run(&mut self, scenario: &Scenario) -> Outcome {
        sut::Runner::run(&mut self.runner, &scenario.typed())
    }

    fn run_boxed(
        &mut self,
        scenario: &Scenario,
        listener: Box<dyn Listener>,
        has_history: bool,
    ) -> (Outcome, Box<dyn Listener>, Box<dyn ClientHistory>) {
        let watch = Watch::new(listener, has_history);
        let (outcome, watch) = self.runner.run_with(&scenario.typed(), watch);
        let (listener, history) = watch.into_parts();
        (outcome, listener, Box::new(history))
    }

    fn explain_difference(&mut self, scenario: &Scenario) -> Option<String> {
        self.runner.explain_difference(&scenario.typed())
    }

    fn controls(&mut self) -> &mut Controls {
        self.runner.controls()
    }
}
