//! The state of the current real run. The threads that read packets, logs and Docker's events write
//! it, and wake the main thread when it may have to act.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use protosim_engine::engine::NodeIndex;

use crate::event::Event;
use crate::frame::Frame;
use crate::helper::write_frame;
use crate::switch::Switch;
use crate::trigger::Armed;

/// One life of a container, from a start to its exit.
#[derive(Debug, Default)]
pub(crate) struct Life {
    /// The ID of the container.
    pub(crate) container: String,
    pub(crate) started_at: Duration,
    pub(crate) lines: Vec<String>,
    /// Whether the log of this life has ended.
    pub(crate) has_all_lines: bool,
    /// Whether Docker has sent the container a signal.
    pub(crate) is_signalled: bool,
    pub(crate) exit_code: Option<u8>,
}

#[derive(Debug, Default)]
pub(crate) struct Run {
    pub(crate) switch: Switch,
    pub(crate) events: Vec<Event>,
    pub(crate) trigger: Armed,
    /// The index of the first event that the fence has held.
    pub(crate) fenced_from: Option<usize>,
    pub(crate) lives: BTreeMap<NodeIndex, Vec<Life>>,
    /// The actions, the exits and the lines of all containers, for the user.
    pub(crate) log: String,
}

impl Run {
    pub(crate) fn life(&mut self, node: NodeIndex) -> Option<&mut Life> {
        self.lives.get_mut(&node)?.last_mut()
    }
}

#[derive(Debug)]
pub(crate) struct Live {
    pub(crate) run: Run,
    /// The relay of each bridge.
    pub(crate) bridges: Vec<UnixStream>,
    /// The addresses of the container that takes fault requests. No fault affects it.
    pub(crate) control: Vec<Ipv4Addr>,
    began: Instant,
    main: Thread,
}

#[derive(Clone, Debug)]
pub(crate) struct Shared(Arc<Mutex<Live>>);

impl Shared {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Live {
            run: Run::default(),
            bridges: Vec::new(),
            control: Vec::new(),
            began: Instant::now(),
            main: thread::current(),
        })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Live> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Live {
    pub(crate) fn reset(&mut self) {
        self.run = Run::default();
        self.began = Instant::now();
    }

    pub(crate) fn now(&self) -> Duration {
        self.began.elapsed()
    }

    pub(crate) fn wake(&self) {
        self.main.unpark();
    }

    pub(crate) fn note(&mut self, text: &str) {
        let now = self.now();
        self.run.log += &format!("{:4}.{:03}s {text}\n", now.as_secs(), now.subsec_millis());
    }

    pub(crate) fn record(&mut self, event: Event) {
        let Run { events, trigger, switch, fenced_from, .. } = &mut self.run;
        if switch.is_holding() {
            fenced_from.get_or_insert(events.len());
        }
        events.push(event);
        if trigger.advance(events) || switch.is_holding() {
            self.wake();
        }
    }

    pub(crate) fn receive(&mut self, frame: Frame) {
        let now = self.now();
        if [frame.route.from, frame.route.to].iter().any(|end| self.control.contains(&end.ip)) {
            self.run.switch.outbox.push(frame);
        } else if let Some(event) = self.run.switch.receive(now, frame, self.run.trigger.fence) {
            self.record(event);
        }
        self.flush();
    }

    /// Sends the frames that the switch has forwarded or forged.
    pub(crate) fn flush(&mut self) {
        for frame in self.run.switch.outbox.drain(..) {
            // If the helper is gone, its check at the end of the run reports that.
            write_frame(&self.bridges[frame.route.network], &frame.bytes).ok();
        }
    }
}

/// Whether a text begins with the seconds and milliseconds that each line of a run's log has.
pub(crate) fn is_log(head: &str) -> bool {
    let time = head.trim_start().split_once("s ").and_then(|(time, _)| time.split_once('.'));
    time.is_some_and(|(seconds, millis)| seconds.parse::<u64>().is_ok() && millis.len() == 3)
}
