//! A machine with a tokio runtime, as a protocol of `protosim`.
//!
//! A step delivers one input. All tasks then run until the runtime waits for events.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use protosim_engine::engine::{Mutation, Seed};
use protosim_engine::{Boot, Fields, Input, LocalTime, Output, Protocol, Request, Span, Token};
use tokio::time::timeout;

use crate::computer::Computer;
use crate::kernel::calls::first_difference;
use crate::kernel::entropy::{mix2, stable_hash};
use crate::kernel::schedule::Stress;
use crate::kernel::segment::{Segment, SegmentKind};
use crate::kernel::with;
use crate::program::{Machine, Program, Server, Value};

/// The places on the simulated disk that `fsync` writes to, in turns.
const PLACES: u64 = 1_024;
const PLACE_SIZE: u64 = 4_096;

/// A process that has ended starts again after this time, as a supervisor would do it.
const RESTART_AFTER: u64 = 1_000_000_000;

/// The measure for the length of faults and runs.
const TIMEOUT: Span = Span::from_ms(500);

/// A client gives up a request after this time.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The most inputs that the programs of a machine get together.
const BATCH_MAX: u32 = 64;

/// The most losses of a crash that a report names.
const LOSSES_SHOWN: usize = 3;

/// A machine: a server or a client.
#[derive(Debug)]
pub struct Host<O, A> {
    program: Arc<Program<O, A>>,
    computer: Computer,
    /// When an ended process starts again.
    restart_at: Option<u64>,
    incarnation: u64,
    /// The way in which a fault makes this machine busy.
    stress: Stress,
    /// The number of inputs that only the kernel has seen, and when the programs see them at last.
    batch: Option<(u32, u64)>,
    /// How often the process has ended, and how it did so the last time.
    exits: Option<(u64, String)>,
    /// The open request of this client.
    request: Option<Request>,
}

impl<O: Value, A: Value> Protocol for Host<O, A> {
    type Message = Segment;
    type Operation = O;
    type Answer = A;

    const MESSAGES: &'static [&'static str] = SegmentKind::NAMES;
    const MESSAGE_WEIGHTS: &'static [u32] = SegmentKind::WEIGHTS;
    const MUTATIONS: Option<&'static [Mutation]> = Some(&[
        Mutation::FileSyncIgnored,
        Mutation::DirectorySyncIgnored,
        Mutation::DiskLost,
        Mutation::NoRecovery,
        Mutation::SlowClock,
        Mutation::ExecutedTwice,
        Mutation::EarlierAnswer,
    ]);
    const TIMEOUT: Span = TIMEOUT;
    const CLIENTS_ARE_MACHINES: bool = true;
    const HAS_WATCHDOG: bool = true;

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        unreachable!("`test` starts the machines with their program")
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        let cause = self.cause(now, &input);
        let (load, kernel) = (out.load(), self.computer.kernel());
        kernel.machines = out.machines();
        kernel.disk.failure = out.disk_failure();
        let stress = load.is_slowed.then_some(self.stress);
        if std::mem::replace(&mut kernel.schedule.stress, stress).is_none() && load.is_slowed {
            out.event(self.stress.text());
        }
        let may_wait = matches!(input, Input::Message { .. } | Input::Written { .. });
        kernel.begin(now.as_ns(), out.wall().as_ns(), cause);
        let (me, servers) = (kernel.me, kernel.servers);
        match input {
            Input::Start if me < servers => {
                self.mount_files(out);
                self.start_main(out);
            }
            Input::Message { from, message } => kernel.take(from, message),
            Input::Request { request, operation } => {
                self.request = Some(request);
                self.start_call(operation, out);
            }
            Input::Deadline if self.restart_at.is_some_and(|at| at <= now.as_ns()) => {
                self.restart_at = None;
                self.computer.start_process();
                self.start_main(out);
            }
            Input::Written { token, result } => kernel.disk_answered(token.0, result),
            Input::Drain => self.computer.tell_to_stop(),
            Input::Start
            | Input::Deadline
            | Input::Read { .. }
            | Input::Timer { .. }
            | Input::Connected { .. }
            | Input::Disconnected { .. } => {}
        }
        // As on Linux, a process that was busy or paused gets the events of that time together.
        let count = self.batch.take().map_or(0, |(count, _)| count);
        if load.has_backlog && may_wait && count < BATCH_MAX {
            self.batch = Some((count + 1, now.as_ns() + 1));
        } else {
            self.computer.run();
        }
        self.report(out);
    }

    fn deadline(&self) -> Option<LocalTime> {
        let of_kernel = self.computer.known_kernel().deadline();
        let of_batch = self.batch.map(|(_, at)| at);
        of_kernel.into_iter().chain(self.restart_at).chain(of_batch).min().map(LocalTime::from_ns)
    }

    fn message_kind(message: &Segment) -> u8 {
        message.kind as u8
    }

    fn message_identity(message: &Segment) -> Option<u64> {
        Some(message.identity)
    }

    fn is_transport(message: &Segment) -> bool {
        !matches!(message.kind, SegmentKind::Data | SegmentKind::Datagram | SegmentKind::Reset)
    }

    fn inspect(&self, fields: &mut Fields) {
        let kernel = self.computer.known_kernel();
        fields.add("connections", kernel.connections.count() as u64);
        if kernel.me < kernel.servers {
            // The logs of a service name its peers by their addresses.
            fields.add("address", Server::new(kernel.me).to_string());
        }
        if let Some((count, last)) = &self.exits {
            fields.add("exits", *count);
            fields.add("last_exit", last.as_str());
        }
        kernel.shown.iter().for_each(|(name, text)| fields.add(name, text.as_str()));
    }

    fn around_run(seed: Seed, run: &mut dyn FnMut()) {
        crate::run::on_fresh_thread(seed.number(), run);
    }

    fn explain_difference(run: &mut dyn FnMut()) -> Option<String> {
        first_difference(run)
    }
}

impl<O: Value, A: Value> Host<O, A> {
    pub(crate) fn new(program: Arc<Program<O, A>>, me: (u8, u8), boot: &Boot) -> Self {
        let computer = Computer::new(me, boot.seed.number(), boot.now.as_ns());
        let incarnation = boot.incarnation.number().into();
        let stress = Stress::of_seed(boot.seed.number());
        let (restart_at, batch, exits, request) = (None, None, None, None);
        Self { program, computer, restart_at, incarnation, stress, batch, exits, request }
    }

    /// The text of [`Machine::show`] with this name, if the current process has shown one.
    #[must_use]
    pub fn shown(&self, name: &str) -> Option<&str> {
        self.computer.known_kernel().shown.get(name).map(String::as_str)
    }

    /// How the last process has ended since the machine started: the `Debug` text of its result.
    #[must_use]
    pub fn last_exit(&self) -> Option<&str> {
        self.exits.as_ref().map(|(_, last)| last.as_str())
    }

    /// Says what the crash before this start has lost.
    fn mount_files(&mut self, out: &mut Output<'_, '_, Self>) {
        let mut volume = self.computer.kernel().volume.borrow_mut();
        if let Some(mutation) = out.mutation() {
            volume.mutate(mutation);
        }
        let lost = std::mem::take(&mut volume.lost);
        if !lost.is_empty() {
            let more = if lost.len() > LOSSES_SHOWN { ", and more" } else { "" };
            let shown = lost[..lost.len().min(LOSSES_SHOWN)].join(", ");
            out.remark(format!("has lost what was not synced: {shown}{more}"));
        }
    }

    /// Starts the request of a client.
    fn start_call(&mut self, operation: O, out: &Output<'_, '_, Self>) {
        let (program, server) = (Arc::clone(&self.program), Server::new(out.server()));
        let is_twice = out.mutation() == Some(Mutation::ExecutedTwice);
        self.computer.spawn(Box::pin(async move {
            let call = async {
                if is_twice {
                    (program.call)(server, operation.clone()).await?;
                }
                (program.call)(server, operation).await
            };
            let late = |_| Err(format!("no answer within {CALL_TIMEOUT:?}"));
            let result = timeout(CALL_TIMEOUT, call).await.unwrap_or_else(late);
            with(|kernel| kernel.call_end = Some(Box::new(result)));
        }));
    }

    /// The version of the server that starts now: the one before, or another one.
    fn choose_version(&mut self, out: &mut Output<'_, '_, Self>) -> usize {
        let last = self.program.versions.len() - 1;
        if last == 0 {
            return 0;
        }
        let kernel = self.computer.kernel();
        let installed = &mut kernel.volume.borrow_mut().installed;
        let version = match *installed {
            None => 0,
            Some(version) if kernel.entropy.next().is_multiple_of(2) => version,
            Some(version) => last - version,
        };
        if installed.replace(version).is_some_and(|before| before != version) {
            out.event(["returns to the old version", "runs the new version"][version]);
        }
        version
    }

    /// Starts the program of a server.
    fn start_main(&mut self, out: &mut Output<'_, '_, Self>) {
        let version = self.choose_version(out);
        let kernel = self.computer.known_kernel();
        let machine = Machine::new(kernel.me, kernel.servers);
        let program = Arc::clone(&self.program);
        self.computer.spawn(Box::pin(async move {
            let end = (program.versions[version])(machine).await;
            with(|kernel| kernel.process_end = Some(end));
        }));
    }

    /// Names the input. The packets of this step get their names from it.
    fn cause(&self, now: LocalTime, input: &Input<'_, Self>) -> u64 {
        let me = self.computer.known_kernel().me;
        let own = match input {
            Input::Message { message, .. } => return message.identity,
            Input::Start => self.incarnation,
            Input::Request { operation, .. } => stable_hash(operation),
            Input::Deadline
            | Input::Drain
            | Input::Written { .. }
            | Input::Read { .. }
            | Input::Timer { .. }
            | Input::Connected { .. }
            | Input::Disconnected { .. } => now.as_ns(),
        };
        mix2(me.into(), own)
    }

    /// Turns what the programs have done into effects of the step.
    fn report(&mut self, out: &mut Output<'_, '_, Self>) {
        let kernel = self.computer.kernel();
        if let Some(message) = kernel.panic.take() {
            resume_unwind(Box::new(message));
        }
        if let Some(port) = kernel.hidden_port.take() {
            out.event(format!("refuses a connection: port {port} listens only on localhost"));
        }
        if let Some(end) = kernel.process_end.take() {
            out.event(format!("exits: {end}"));
            self.exits = Some((self.exits.take().map_or(1, |(count, _)| count + 1), end));
            self.restart_at = Some(kernel.clock.now + RESTART_AFTER);
            self.computer.end_process();
        }
        let kernel = self.computer.kernel();
        kernel.flush();
        for packet in kernel.leaving() {
            out.send(packet.to, packet.segment);
        }
        for (token, bytes) in kernel.disk.leaving() {
            out.write(Token(token), token % PLACES * PLACE_SIZE, &bytes);
        }
        for line in kernel.log_lines() {
            out.log(line);
        }
        if kernel.clock.blocked > 0 {
            // The end of a request becomes known when the thread goes on.
            return out.charge(Span::from_ns(kernel.clock.blocked));
        }
        let Some(end) = kernel.call_end.take() else { return };
        let request = self.request.take().expect("only a request starts a call");
        match *end.downcast::<Result<A, String>>().expect("`finish` has this result") {
            Ok(answer) => out.answer(request, answer),
            Err(error) => {
                out.event(format!("fails: {error}"));
                out.give_up();
            }
        }
    }
}
