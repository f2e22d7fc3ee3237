//! A replica process: passes inputs of the simulator to the replica, and its effects to the
//! simulator.

use vsr_core::Replica;
use vsr_core::io::{self, DiskError, Effect, Effects, ReadError, Token};
use vsr_core::number::ReplicaIndex;
use vsr_core::time::{Duration, Instant};
use vsr_core::wire::Frame;

use super::bootstrap::FIRST_DISKS;
use super::event::Event;
use super::forgery::Forger;
use super::node::{Blueprint, Node, instant, node_of, node_of_client};
use super::recorded::Recorded;
use super::removal::Removal;
use super::service::Machine;
use crate::checkers::{Breach, StepRules};
use protosim_engine::engine::process::{self, Boot, Context, Input, Zone};
use protosim_engine::engine::time::LocalTime;
use protosim_engine::engine::{Incarnation, Span};

/// How long a step takes for each KiB of a snapshot: 74 ms for 64 MiB.
const SNAPSHOT_NS_PER_KIB: u64 = 1_129;

/// The time between two requests of an operator to remove a replica.
const REMOVAL_PAUSE: Duration = Duration::from_ms(30);

/// A replica with its service.
#[derive(Debug)]
pub struct ReplicaNode {
    replica: Replica<Recorded<Machine>>,
    effects: Effects,
    forger: Forger,
    rules: Box<StepRules>,
    /// The first promise of the replica's interface that it has broken.
    pub(super) breach: Option<Breach>,
    clocks: (u64, u64),
    /// The replicas that an operator removes, and the time of the next request.
    removal: Option<(Removal, Instant)>,
}

impl ReplicaNode {
    pub(super) fn boot(blueprint: &Blueprint, me: ReplicaIndex, boot: &Boot) -> Self {
        let mut service = Recorded::new(blueprint.service.machine());
        if let Some(wrong) = blueprint.wrong_state.filter(|wrong| wrong.replica == me.get())
            && boot.incarnation == Incarnation::FIRST
            && let Some(operation) = blueprint.service.corruption(blueprint.seed)
        {
            service.corrupt_after(wrong.after, operation);
        }
        let mut configuration = match boot.incarnation {
            Incarnation::FIRST => blueprint.configuration,
            _ => blueprint.configuration_after_restart,
        };
        configuration.distrusts_disk =
            boot.incarnation != Incarnation::FIRST && blueprint.distrusted.contains(me);
        let replica = Replica::new(configuration, me, boot.seed.number(), service);
        let removal = blueprint.removal.map(|removal| (removal, Instant::ZERO));
        let forger = Forger::new(configuration, boot.seed);
        let rules = Box::new(StepRules::new(configuration, &replica));
        Self {
            replica,
            effects: Effects::new(),
            forger,
            rules,
            breach: None,
            clocks: (0, 0),
            removal,
        }
    }

    /// The replica. Reports and selectors use its state, the ground truth does not.
    #[must_use]
    pub const fn replica(&self) -> &Replica<Recorded<Machine>> {
        &self.replica
    }

    /// The rules that have judged each step of this process.
    #[must_use]
    pub fn rules(&self) -> &StepRules {
        &self.rules
    }

    /// The wall clock and the monotonic clock of the machine in the last step, in nanoseconds.
    #[must_use]
    pub const fn clocks(&self) -> (u64, u64) {
        self.clocks
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.replica.deadline()
    }

    pub(super) fn step(
        &mut self,
        now: LocalTime,
        input: Input<'_, Node>,
        context: &mut Context<'_, Node>,
    ) -> Result<(), Breach> {
        let now = instant(now);
        self.clocks = (context.wall().as_ns(), now.as_ns());
        match input {
            Input::Start => {
                self.call(now, &io::Input::Start);
                self.sample_clock(now);
            }
            Input::Message { message: Frame::Message(message), .. } => {
                self.receive(now, &io::Input::Message(message))?;
            }
            Input::Message { message: Frame::Request(request), .. } => {
                self.sample_clock(now);
                self.receive(now, &io::Input::Request(request))?;
            }
            Input::Written { token, result } => {
                let result = result.map_err(|_| DiskError);
                let input = io::Input::Written { token: Token(token.0), result };
                self.call(now, &input);
            }
            Input::Read { token, result } => {
                let result = result.map_err(|error| match error {
                    process::DiskError::Unreadable => ReadError::Unreadable,
                    process::DiskError::Failed | process::DiskError::Full => ReadError::Failed,
                });
                let input = io::Input::Read { token: Token(token.0), result };
                self.call(now, &input);
            }
            Input::Deadline => self.call(now, &io::Input::Deadline),
            Input::Drain => self.call(now, &io::Input::Drain),
            // Replicas receive no client messages and no commands.
            Input::Message { message: Frame::ClientMessage(_), .. } | Input::Command(_) => {}
        }
        self.remove_replicas(now);
        let snapshot_size = self.replica.state_machine().take_snapshot_size() as u64;
        if snapshot_size > 0 {
            context.charge(Span::from_ns(snapshot_size.div_ceil(1_024) * SNAPSHOT_NS_PER_KIB));
        }
        self.perform(context)
    }

    fn receive(&mut self, now: Instant, input: &io::Input<'_>) -> Result<(), Breach> {
        self.forger.try_replica(&mut self.replica, (now, input), &mut self.effects)?;
        self.call(now, input);
        Ok(())
    }

    fn call(&mut self, now: Instant, input: &io::Input<'_>) {
        let first = self.effects.as_slice().len();
        self.replica.step(now, input.clone(), &mut self.effects);
        self.rules.judge(&self.replica, (now, input), &self.effects.as_slice()[first..]);
    }

    /// Asks the replica to remove the next one that the operator wants to remove, if that is due.
    fn remove_replicas(&mut self, now: Instant) {
        let Some((removal, next)) = &mut self.removal else { return };
        if now < *next {
            return;
        }
        // A replica that has joined again has another disk.
        let is_first_disk =
            |it: &ReplicaIndex| self.replica.member(*it) == Some(FIRST_DISKS[it.index()]);
        let due = removal.due(self.replica.commit()).find(is_first_disk);
        if let Some(replica) = due {
            let pause = removal.asks_again_after.take().map(|it| Duration::from_ns(it.as_ns()));
            *next = now.plus(pause.unwrap_or(REMOVAL_PAUSE));
            self.call(now, &io::Input::Remove(replica));
        }
    }

    fn sample_clock(&mut self, now: Instant) {
        let sample = io::Input::ClockSample(self.clocks.0);
        self.replica.step(now, sample, &mut self.effects);
    }

    fn perform(&mut self, context: &mut Context<'_, Node>) -> Result<(), Breach> {
        let (effects, bytes) = self.effects.drain();
        for effect in effects {
            match effect {
                Effect::Send { to, message } => context.send(node_of(to), Frame::Message(message)),
                Effect::Reply { to, message } => {
                    // A transport finds the client by the message.
                    let what = "sent a message to another client than it names";
                    Breach::unless(to == message.client(), what, || format!("{to}: {message:?}"))?;
                    context.send(node_of_client(to), Frame::ClientMessage(message));
                }
                Effect::Write { token, zone, offset, bytes: range } => {
                    context.write(process::Token(token.0), zone_of(zone), offset, &bytes[range]);
                }
                Effect::Read { token, zone, offset, size } => {
                    context.read(process::Token(token.0), zone_of(zone), offset, size);
                }
                Effect::Event(event) => context.event(Event::Replica(event)),
            }
        }
        Ok(())
    }
}

/// The simulator's number of a disk zone.
#[must_use]
pub const fn zone_of(zone: io::Zone) -> Zone {
    match zone {
        io::Zone::Superblock => Zone(0),
        io::Zone::Headers => Zone(1),
        io::Zone::Prepares => Zone(2),
        io::Zone::Snapshots => Zone(3),
    }
}

/// The disk zone with this number.
///
/// # Panics
///
/// Panics if there is no such zone.
#[must_use]
pub fn zone_at(zone: Zone) -> io::Zone {
    match zone.0 {
        0 => io::Zone::Superblock,
        1 => io::Zone::Headers,
        2 => io::Zone::Prepares,
        3 => io::Zone::Snapshots,
        other => unreachable!("a replica's disk has four zones, not {other}"),
    }
}
