//! Carries out an action, in two parts. `strike` runs while the target's packets are held, and
//! `revive` once the next trigger is armed.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use protosim_engine::engine::{NodeIndex, NodeSet};

use super::{Attempt, Progress};
use crate::action::Action;
use crate::api;

/// How long Docker may take to report what it has done.
const ENGINE_DELAY: Duration = Duration::from_secs(30);

/// How long a start waits for the stops of other containers. Their order decides the addresses.
const OTHER_STOPS: Duration = Duration::from_secs(3);

impl Attempt<'_> {
    pub(super) fn strike(&mut self, action: &Action) -> Progress {
        let project = self.project;
        if self.plan.includes_boot && matches!(action, Action::StartSuite(_)) {
            self.await_first_start()?;
        } else if self.starting.is_some() && action.begins_fault() {
            let has_started = |node| project.live.lock().run.life(node).is_some();
            self.wait_until(ENGINE_DELAY, |attempt| {
                attempt.starting.is_none() || action.targets().iter().all(has_started)
            })?;
        }
        project.live.lock().note(&format!("[{}]", action.describe(project.machines)));

        match action {
            Action::Kill(nodes) => self.kill(*nodes)?,
            Action::PowerOff(nodes) => {
                self.silence(*nodes);
                self.kill(*nodes)?;
            }
            Action::Stop(nodes) => self.stop(*nodes, "stop")?,
            Action::Sleep(nodes) => {
                self.silence(*nodes);
                self.try_control(*nodes, "pause");
            }
            Action::Pause(nodes) => self.try_control(*nodes, "pause"),
            Action::Disconnect(fault) => project.live.lock().run.switch.begin(fault.clone()),
            Action::Reconnect(fault) => project.live.lock().run.switch.end(fault),
            Action::StartSuite(_) | Action::Start(_) | Action::Recreate(_) | Action::Unpause(_) => {
            }
        }
        Ok(())
    }

    pub(super) fn revive(&mut self, action: &Action) -> Progress {
        let project = self.project;
        match *action {
            Action::StartSuite(node) => {
                self.suites.insert(node);
                self.start(node)?;
            }
            Action::Start(node) | Action::Recreate(node) if self.stopped.contains(node) => {
                let has_exited = |attempt: &Self| {
                    attempt.stopping.get(&node).is_none_or(JoinHandle::is_finished)
                };
                self.wait_until(Duration::MAX, has_exited)?;
                self.wait_until(OTHER_STOPS, |attempt| {
                    attempt.stopping.values().all(JoinHandle::is_finished)
                })?;
                if let Action::Recreate(_) = action {
                    let options = ["up", "--no-start", "--force-recreate", "--no-deps"];
                    api::output(
                        project.compose().args(options).arg(&project.machines[node.index()].name),
                    )?;
                    project.install_files(node)?;
                }
                self.stopped.remove(node);
                project.live.lock().run.switch.powerless.remove(node);
                self.start(node)?;
            }
            Action::Unpause(nodes) => {
                for node in nodes.difference(self.stopped).iter() {
                    project.live.lock().run.switch.powerless.remove(node);
                }
                self.try_control(nodes, "unpause");
            }
            Action::Start(_)
            | Action::Recreate(_)
            | Action::Kill(_)
            | Action::PowerOff(_)
            | Action::Stop(_)
            | Action::Pause(_)
            | Action::Sleep(_)
            | Action::Disconnect(_)
            | Action::Reconnect(_) => {}
        }
        Ok(())
    }

    fn silence(&self, nodes: NodeSet) {
        let switch = &mut self.project.live.lock().run.switch;
        switch.powerless = switch.powerless.union(nodes);
    }

    /// Docker refuses to pause a container that has exited, for example. That is no error.
    fn try_control(&self, nodes: NodeSet, verb: &str) {
        for node in nodes.iter() {
            if let Err(error) = self.project.api.control(&self.project.container(node), verb) {
                self.project.live.lock().note(&format!("[{error}]"));
            }
        }
    }

    fn start(&mut self, node: NodeIndex) -> Progress {
        let project = self.project;
        let lives = || project.live.lock().run.lives.get(&node).map_or(0, Vec::len);
        let before = lives();
        project.api.control(&project.container(node), "start")?;
        self.wait_until(ENGINE_DELAY, |_| lives() > before).map(drop)
    }

    fn kill(&mut self, nodes: NodeSet) -> Progress {
        self.stop(nodes, "kill")?;
        self.project.live.lock().run.switch.unsend(nodes);
        Ok(())
    }

    /// Returns when the signal has been sent. Docker answers only after the exit.
    fn stop(&mut self, nodes: NodeSet, verb: &'static str) -> Progress {
        let project = self.project;
        for node in nodes.iter() {
            // A finished job, such as a migration, does not start again.
            if super::readiness::has_completed(project, node) {
                continue;
            }
            let api = project.api.clone();
            let container = project.container(node);
            let live = project.live.clone();
            let request = thread::spawn(move || {
                if let Err(error) = api.control(&container, verb) {
                    live.lock().note(&format!("[{error}]"));
                }
                live.lock().wake();
            });
            self.stopping.insert(node, request);
            self.stopped.insert(node);
        }

        let is_struck = |node| {
            project
                .live
                .lock()
                .run
                .life(node)
                .is_none_or(|life| life.is_signalled || life.exit_code.is_some())
        };
        self.wait_until(ENGINE_DELAY, |_| nodes.iter().all(is_struck)).map(drop)
    }
}
