//! The keys for applications: jobs, stand-ins and checks.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::engine::Span;

use super::file::{Kind, Manifest, StandIn, Text, When, Workload, within, without_effect};
use super::resolve::{Resolver, Result, SPANS};
use crate::config::{Check, ConfigError, FaultKind, HISTORY_FILE, Holds, JOB_ID, Program};

const STAND_IN: &str = "/run/protosim/stand_in.py";

/// The kind of the workers, unless the file names others.
const WORKER: &str = "worker";

impl Manifest {
    /// Whether seeds draw the faults of operations. A store with a model has no use for them.
    pub(super) fn is_application(&self) -> bool {
        let mut kinds = self.machines.values();
        if self.has_templates() {
            return false;
        }
        self.workload.as_ref().is_some_and(|table| {
            table.get_ref().submit.is_some() || table.get_ref().suite_key().is_some()
        }) || self.faults.as_ref().is_some_and(|faults| faults.contains(&FaultKind::Outage))
            || kinds.any(|kind| {
                kind.trusted
                    || kind.grace.is_some()
                    || kind.stand_in.is_some()
                    || kind
                        .faults
                        .as_ref()
                        .is_some_and(|it| it.get_ref().contains(&FaultKind::Outage))
            })
    }
}

impl Kind {
    pub(super) const fn is_trusted(&self) -> bool {
        self.trusted || self.stand_in.is_some()
    }

    /// The faults that could cost a trusted machine its data, unless the file asks for them.
    pub(super) fn spared(&self) -> Vec<FaultKind> {
        use FaultKind::{BitRot, Disk, Kill, PowerLoss, Terminate, Upgrade};
        let is_wanted = |kind: &FaultKind| {
            self.faults.as_ref().is_some_and(|own| own.get_ref().contains(kind))
                || *kind == Terminate && self.stand_in.is_some()
        };
        let harmful = [Kill, Terminate, PowerLoss, Upgrade, Disk, BitRot].into_iter();
        harmful.filter(|kind| self.is_trusted() && !is_wanted(kind)).collect()
    }

    /// The faults that seeds may draw for these machines.
    pub(super) fn faults(&self, manifest: &Manifest) -> Result<Vec<FaultKind>> {
        use FaultKind::{Dns, Outage, Packets, Partition, Pause, Terminate};
        if let Some(own) = &self.faults {
            if own.get_ref().iter().any(|kind| [Partition, Packets, Dns].contains(kind)) {
                return own.refuse("network faults belong in the top-level key `faults`");
            }
            return Ok(own.get_ref().clone());
        }
        let possible: &[_] = match (&self.stand_in, &self.run) {
            // After `SIGTERM`, it answers with errors.
            (Some(_), _) => &[Outage, Pause, Terminate, Partition, Packets],
            _ if self.container.as_ref().is_some_and(|it| it.settings.is_one_shot) => &[],
            (None, None) if self.container.is_none() => &[],
            (None, _) if self.trusted => &[Outage, Pause, Partition, Packets],
            (None, _) => &FaultKind::ALL,
        };
        let allowed = manifest.faults.as_deref().unwrap_or(&FaultKind::ALL);
        Ok(allowed.iter().copied().filter(|kind| possible.contains(kind)).collect())
    }
}

impl Workload {
    pub(super) fn refuse_keys_of_jobs(&self) -> Result<()> {
        let reason = "there is no `submit`";
        without_effect("done", self.done.as_ref(), reason)?;
        without_effect("failed", self.failed.as_ref(), reason)?;
        without_effect("state", self.state.as_ref(), reason)?;
        without_effect("expect", self.expect.as_ref(), reason)?;
        without_effect(
            "within",
            self.within.as_ref().filter(|_| self.suite_key().is_none()),
            reason,
        )?;
        without_effect("workers", self.workers.as_ref(), reason)
    }
}

impl Resolver<'_> {
    /// The commands for jobs on the current client, by their keys.
    pub(super) fn job_commands(
        &mut self,
        table: &Workload,
    ) -> Result<BTreeMap<String, Arc<Program>>> {
        if let (Some(submit), None) = (&table.submit, &table.done) {
            let hint = "add a command that prints the ID of each finished job";
            return submit.refuse(ConfigError::new("`submit` needs `done`").hint(hint));
        }
        let mut commands = BTreeMap::new();
        let all = [
            ("submit", &table.submit, true),
            ("done", &table.done, false),
            ("failed", &table.failed, false),
            ("state", &table.state, true),
        ];
        for (key, text, takes_job) in all {
            let Some(text) = text else { continue };
            if takes_job && !text.get_ref().contains(JOB_ID) {
                let hint = format!("put `{JOB_ID}` where the ID of the job belongs");
                return text.refuse(ConfigError::new(format!("`{key}` names no job")).hint(hint));
            }
            self.values.extend(takes_job.then(|| ("id".to_owned(), JOB_ID.to_owned())));
            commands.insert(key.to_owned(), self.program_at(text.get_ref(), text.span())?);
            self.values.retain(|_, value| value != JOB_ID);
        }
        Ok(commands)
    }

    /// The positions of the machines that must each take a job.
    pub(super) fn workers(&self) -> Result<Vec<u8>> {
        let table = self.manifest.workload.as_ref().map(|table| table.get_ref());
        let Some(table) = table.filter(|table| table.submit.is_some()) else {
            return Ok(Vec::new());
        };
        let usual = self.manifest.machines.keys().filter(|kind| kind.get_ref() == WORKER);
        let words: Vec<&Text> = table
            .workers
            .as_ref()
            .map_or_else(|| usual.collect(), |it| it.get_ref().iter().collect());
        Ok(words.into_iter().map(|word| self.select(word)).collect::<Result<Vec<_>>>()?.concat())
    }

    /// Installs a stand-in on the current machine. `kind` is the place of errors.
    pub(super) fn stand_in(&mut self, table: &StandIn, kind: &Text) -> Result<Arc<Program>> {
        self.files
            .push((STAND_IN.to_owned(), include_str!("../../drivers/stand_in.py").to_owned()));
        let mut program = self.program_at(&format!("python3 -ISB {STAND_IN}"), kind.span())?;
        let reply = table.reply.as_ref().map_or_else(|| Ok("{}".to_owned()), |it| self.text(it))?;
        let arguments = [table.port().to_string(), reply, table.idempotency.clone()];
        Arc::get_mut(&mut program).expect("it is new").command.arguments.extend(arguments);
        Ok(program)
    }

    /// The checks that run on the current machine, which has this name. Those without a machine
    /// run on the first client, or else on the first server.
    pub(super) fn checks(&mut self, name: &str) -> Result<Vec<Arc<Check>>> {
        let usual = if self.manifest.workload.is_some() { "c0" } else { self.name(0) }.to_owned();
        let mut checks = Vec::new();
        for (check, table) in &self.manifest.checks {
            let own = table.on.as_ref().map(|word| self.select(word)).transpose()?;
            if own.map_or(name != usual, |own| own.into_iter().all(|it| self.name(it) != name)) {
                continue;
            }
            let holds = match (table.holds, &table.within) {
                (When::Always, span) => {
                    without_effect("within", span.as_ref(), "the check holds always")?;
                    Holds::Always
                }
                (When::AtEnd, None) => Holds::AtEnd,
                (When::AtEnd, span) => Holds::Within(within(span.as_ref(), SPANS, Span::ZERO)?),
            };
            let outer = self.values.insert("history".to_owned(), HISTORY_FILE.to_owned());
            let program = self.program_at(table.command.get_ref(), table.command.span())?;
            self.values.remove("history");
            self.values.extend(outer.map(|value| ("history".to_owned(), value)));
            checks.push(Arc::new(Check { name: check.clone(), program, holds }));
        }
        Ok(checks)
    }
}
