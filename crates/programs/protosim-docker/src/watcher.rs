//! Follows the starts, the exits and the logs of the project's containers during one run.

use std::io::{self, BufRead as _, BufReader, Read};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::thread::{self, JoinHandle, Scope};

use protosim_engine::engine::NodeIndex;
use serde_json::Value;

use crate::Result;
use crate::api::{Api, addresses, text, with_label};
use crate::event::Event;
use crate::live::{Life, Shared};
use crate::project::Project;

pub(crate) struct Watcher {
    events: UnixStream,
    thread: JoinHandle<()>,
}

struct Follower {
    api: Api,
    live: Shared,
    /// The service of each node.
    names: Vec<String>,
}

impl Watcher {
    pub(crate) fn start(project: &Project<'_>) -> Result<Self> {
        let path = format!("/events?{}", with_label(&project.compose_label()));
        let stream = project.api.open("GET", &path, &[])?;
        let events = stream.get_ref().try_clone()?;
        let follower = Follower {
            api: project.api.clone(),
            live: project.live.clone(),
            names: project.machines.iter().map(|machine| machine.name.clone()).collect(),
        };
        let thread = thread::spawn(move || {
            thread::scope(|scope| {
                for line in stream.lines().map_while(io::Result::ok) {
                    follower.on_event(&serde_json::from_str(&line).unwrap_or_default(), scope);
                }
            });
        });
        Ok(Self { events, thread })
    }

    /// Waits for the end of all logs, so the containers must be gone.
    pub(crate) fn stop(self) {
        self.events.shutdown(Shutdown::Both).ok();
        self.thread.join().ok();
    }
}

impl Follower {
    fn on_event<'a>(&'a self, event: &Value, scope: &'a Scope<'a, '_>) -> Option<()> {
        let attributes = &event["Actor"]["Attributes"];
        let service = text(&attributes["com.docker.compose.service"]);
        let index = self.names.iter().position(|name| name == service)?;
        let node = NodeIndex::new(index.try_into().ok()?);
        match text(&event["Action"]) {
            "start" => self.on_start(node, text(&event["Actor"]["ID"]), scope),
            "kill" => self.live.lock().run.life(node)?.is_signalled = true,
            "die" => {
                let code = text(&attributes["exitCode"]).parse().unwrap_or(u8::MAX);
                let mut live = self.live.lock();
                live.note(&format!("[{service} exits with code {code}]"));
                live.run.life(node)?.exit_code = Some(code);
                live.run.switch.detach(node);
            }
            _ => return None,
        }
        self.live.lock().wake();
        Some(())
    }

    fn on_start<'a>(&'a self, node: NodeIndex, id: &str, scope: &'a Scope<'a, '_>) {
        let container = self.api.inspect(id).unwrap_or_default();
        let addresses = addresses(&container);

        let mut live = self.live.lock();
        live.note(&format!("[{} starts at {addresses:?}]", self.names[node.index()]));
        let started_at = live.now();
        let lives = live.run.lives.entry(node).or_default();
        let index = lives.len();
        // Docker's log of a container covers all of its lives.
        let earlier = lives.iter().filter(|life| life.container == id);
        let known = earlier.map(|life| life.lines.len()).sum();
        lives.push(Life { container: id.to_owned(), started_at, ..Life::default() });
        for frame in live.run.switch.attach(node, &addresses) {
            live.receive(frame);
        }

        let path = format!("/containers/{id}/logs?follow=1&stdout=1&stderr=1");
        scope.spawn(move || {
            if let Ok(stream) = self.api.open("GET", &path, &[]) {
                let stream: Box<dyn Read> = if container["Config"]["Tty"] == true {
                    Box::new(stream)
                } else {
                    Box::new(Demultiplexer(stream.take(0)))
                };
                for line in
                    BufReader::new(stream).split(b'\n').map_while(io::Result::ok).skip(known)
                {
                    self.on_line(node, index, String::from_utf8_lossy(&line).trim_end());
                }
            }
            self.live.lock().run.lives.entry(node).or_default()[index].has_all_lines = true;
        });
    }

    fn on_line(&self, node: NodeIndex, life: usize, line: &str) {
        let mut live = self.live.lock();
        live.note(&format!("{} {line}", self.names[node.index()]));
        live.run.lives.entry(node).or_default()[life].lines.push(line.to_owned());
        let event = Event::log(live.now(), node, line);
        live.record(event);
    }
}

/// Joins standard output and standard error. Docker precedes each piece with its stream and length.
struct Demultiplexer<R>(io::Take<R>);

impl<R: Read> Read for Demultiplexer<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.0.limit() == 0 {
            let mut header = [0; 8];
            if self.0.get_mut().read_exact(&mut header).is_err() {
                return Ok(0);
            }
            let [_, _, _, _, length @ ..] = header;
            self.0.set_limit(u32::from_be_bytes(length).into());
        }
        self.0.read(buffer)
    }
}
