//! Serves the tests that inject faults themselves, through `PROTOSIM_URL`.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::faults::{Fault, Selector};
use protosim_workloads::suite::FaultRequest;

use super::{Attempt, Progress, real};
use crate::action::{Action, NetworkFault, action_for};
use crate::event::Link;

const READ_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Requests {
    /// Serving a request involves waiting, during which no other one may begin.
    is_busy: bool,
    /// The action that ends each active fault, and when that is due by itself.
    endings: Vec<(Action, Option<Instant>)>,
}

impl Attempt<'_> {
    pub(super) fn serve_requests(&mut self) -> Progress {
        let Some(listener) = &self.project.fault_requests else { return Ok(()) };
        if std::mem::replace(&mut self.requests.is_busy, true) {
            return Ok(());
        }
        if let Ok((stream, _)) = listener.accept()
            && !self.suites.is_empty()
        {
            self.serve(&stream)?;
        }
        // The faults of a suite end with it.
        let has_exited = self.suites.is_empty();
        self.end_requested(|due| has_exited || due.is_some_and(|due| due <= Instant::now()))?;
        self.requests.is_busy = false;
        Ok(())
    }

    fn serve(&mut self, mut stream: &UnixStream) -> Progress {
        stream.set_read_timeout(Some(READ_TIMEOUT)).ok();
        let mut reader = BufReader::new(stream);
        let mut head = String::new();
        while reader.read_line(&mut head).is_ok_and(|length| length > "\r\n".len()) {}

        let config = self.plan.config;
        let mut response = "200 OK\r\n\r\n".to_owned();
        match FaultRequest::parse(config, head.split(' ').nth(1).unwrap_or_default()) {
            Ok(FaultRequest::Heal) => {
                self.end_requested(|_| true)?;
                self.await_services(real(config.recovery_timeout()))?;
            }
            Ok(FaultRequest::Inject { faults, .. })
                if matches!(faults[0], Fault::SkipTime { .. }) =>
            {
                response = "501 Not Implemented\r\n\r\nDocker cannot skip time\n".to_owned();
            }
            Ok(FaultRequest::Inject { .. }) if self.plan.calm_length.is_none() => {}
            Ok(FaultRequest::Inject { faults, length }) => {
                self.has_injected = true;
                for fault in &faults {
                    self.inject(fault, length.map(real))?;
                }
                if length.is_none() {
                    self.wait_until(Duration::MAX, |attempt| {
                        attempt.stopping.values().all(JoinHandle::is_finished)
                    })?;
                }
            }
            Err(reason) => response = format!("400 Bad Request\r\n\r\n{reason}\n"),
        }
        stream.write_all(format!("HTTP/1.0 {response}").as_bytes()).ok();
        Ok(())
    }

    fn inject(&mut self, fault: &Fault, length: Option<Duration>) -> Progress {
        let names = self.plan.config.names;
        let all = NodeSet::first(names.servers + names.clients);
        let resolve = |selectors: &[Selector]| -> NodeSet {
            all.iter().filter(|node| selectors.contains(&names.name(*node))).collect()
        };
        let target = resolve(std::slice::from_ref(fault.selectors()[0]));
        let action = if let Fault::Partition { sides } = fault {
            cut(resolve(&sides[0]), resolve(&sides[1]))
        } else if let Fault::Isolate { .. } = fault {
            cut(target, all.difference(target))
        } else {
            action_for(fault, target).expect("Docker has all faults that a test can request")
        };
        self.strike(&action)?;
        self.project.live.lock().flush();

        let node: NodeIndex = target.iter().next().expect("the request names a server");
        let ending = match (action, fault) {
            (Action::Disconnect(fault), _) => Action::Reconnect(fault),
            (Action::Pause(nodes), _) => Action::Unpause(nodes),
            (_, Fault::Terminate { recreate: true, .. }) => Action::Recreate(node),
            _ => Action::Start(node),
        };
        self.requests.endings.push((ending, length.map(|length| Instant::now() + length)));
        Ok(())
    }

    fn end_requested(&mut self, is_due: impl Fn(Option<Instant>) -> bool) -> Progress {
        while let Some(index) = self.requests.endings.iter().position(|(_, due)| is_due(*due)) {
            let (action, _) = self.requests.endings.remove(index);
            self.strike(&action)?;
            self.revive(&action)?;
        }
        Ok(())
    }
}

fn cut(one: NodeSet, other: NodeSet) -> Action {
    let mut links = BTreeSet::new();
    for from in one.iter() {
        for to in other.iter() {
            links.extend([Link { from, to }, Link { from, to }.reversed()]);
        }
    }
    Action::Disconnect(NetworkFault::Cut(links))
}
