//! The proxy's dealings with a test process that has become a server.
//!
//! Requests, responses and the statements of SQLite go through its plugin. Those of other databases
//! are packets, as for any server.

use protosim_cluster::machine::{Event as MachineEvent, Machine, Purpose};
use protosim_engine::engine::{NodeIndex, Time};
use protosim_traffic::http::Response;
use protosim_traffic::in_process::{self, Report};
use protosim_traffic::wire::{DatabaseError, Event, Reply};

use super::{Link, TrialProxy};

/// Gives the plugin a command.
pub(super) fn tell(machine: &mut Machine, command: &in_process::Command) {
    if let Some(job) = machine.supervisor.job(Purpose::Main) {
        machine.kernel.answer(job, &command.line());
    }
}

impl TrialProxy {
    pub(super) fn begin_serving(machine: &mut Machine) {
        if let Err(error) = machine.kernel.install(in_process::SERVE_FILE, Some(b""), 0o644) {
            machine.emit(MachineEvent::Aborted(error.to_string()));
        }
    }

    /// Returns whether the plugin has got an answer.
    pub(super) fn on_report(
        &mut self,
        node: NodeIndex,
        machine: &mut Machine,
        report: Report,
    ) -> bool {
        let now = Time::from_ns(machine.now);
        match report {
            Report::Serving => self.is_serving = true,
            Report::Problem { reason } => self.problem = Some(reason),
            Report::Origin(origin) => self.origin = Some(origin),
            Report::Response { call: Some(index), message, goes_on, .. }
                if index < self.calls.len() =>
            {
                let request = &self.targets[self.calls[index].side].request;
                let response = Response::parse(&in_process::decode(&message), request, true);
                self.end_call(index, machine, response);
                if goes_on {
                    self.calls[index].finished = None;
                }
            }
            Report::Finished { call } => {
                if let Some(call) = self.calls.get_mut(call) {
                    call.finished = Some(now);
                }
            }
            Report::Statement { connection, sql, .. } => {
                let link = Link::Sqlite(connection);
                let statement = self.sqlite.execute(connection, &sql);
                if self.log(now, node, link, &[Event::Statement(statement)]) {
                    self.begin_hold(machine, [node, node], Some(link));
                } else {
                    tell(machine, &in_process::Command::Resume { connection });
                    return true;
                }
            }
            Report::Error { connection, message } => {
                let mut queries = self.calls.iter_mut().flat_map(|call| &mut call.activity.queries);
                if let Some(query) = queries.rfind(|query| query.link == Link::Sqlite(connection)) {
                    let result = Err(DatabaseError::of_sqlite(message));
                    query.reply = Some((now, Reply { statement: query.statement.number, result }));
                }
            }
            Report::Request { .. } | Report::Response { .. } | Report::Unsupported { .. } => {}
        }
        false
    }
}
