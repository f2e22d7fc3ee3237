//! Connects `Foca` to the simulator.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt;
use std::hash::{Hash as _, Hasher};
use std::num::NonZeroU32;
use std::time::Duration;

use foca::{Codec as _, Config, Foca, Identity, NoCustomBroadcast, Notification, PostcardCodec};
use protosim::{Boot, Fields, Input, LocalTime, Output, Protocol, Span, Stream, Token};
use serde::{Deserialize, Serialize};

/// How often a member announces itself until the others accept its name.
///
/// `foca` tells a new name only once. If all members change their names at the same time, these
/// messages get lost, and all wait for each other.
const JOIN: Span = Span::from_secs(1);

/// A member's name. If it comes back after it was declared down, it needs a larger generation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Id {
    pub(crate) server: u8,
    generation: u64,
}

impl Identity for Id {
    type Addr = u8;

    fn renew(&self) -> Option<Self> {
        Some(Self { generation: self.generation + 1, ..*self })
    }

    fn addr(&self) -> u8 {
        self.server
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.generation > other.generation
    }
}

/// A packet of the `foca` crate. Reports show its header instead of its bytes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Packet(Vec<u8>);

impl Packet {
    fn header(&self) -> foca::Header<Id> {
        PostcardCodec.decode_header(self.0.as_slice()).expect("a member encoded it")
    }
}

impl fmt::Debug for Packet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header = self.header();
        write!(formatter, "{:?} from {:?}", header.message, header.src)
    }
}

type Timers = BinaryHeap<Reverse<(LocalTime, foca::Timer<Id>)>>;

pub(crate) struct Member {
    foca: Foca<Id, PostcardCodec, Stream, NoCustomBroadcast>,
    others: Vec<Id>,
    timers: Timers,
    /// Whether the others have accepted the member's present name.
    is_accepted: bool,
    /// A mistake, for a test: the member announces itself only once.
    pub(crate) announces_once: bool,
}

impl Protocol for Member {
    type Message = Packet;
    type Operation = ();
    type Answer = ();

    const NAME: &'static str = "foca";
    const COMMAND: &'static str = "cargo run --manifest-path examples/foca/Cargo.toml --";
    const MESSAGES: &'static [&'static str] =
        &["Probe", "IndirectProbe", "Join", "Gossip", "TurnUndead"];

    /// A probe each second, and four seconds of suspicion.
    const TIMEOUT: Span = Span::from_secs(5);

    fn boot(me: u8, servers: u8, boot: &Boot) -> Self {
        let size = NonZeroU32::new(servers.into()).expect("a cluster has servers");
        // A process has a larger generation than all that were before it on this server.
        let id = Id { server: me, generation: u64::from(boot.incarnation.number() + 1) << 32 };
        let others = (0..servers).filter(|server| *server != me);
        Self {
            foca: Foca::new(id, Config::new_lan(size), boot.seed.stream("foca"), PostcardCodec),
            others: others.map(|server| Id { server, generation: 0 }).collect(),
            timers: Timers::new(),
            is_accepted: false,
            announces_once: false,
        }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        let Self { foca, others, timers, is_accepted, announces_once } = self;
        let mut runtime = Runtime { now, timers, is_accepted, out };
        let result = match input {
            Input::Start => {
                runtime.out.set_timer(Token(0), now);
                // The known servers count as down, so that `foca` looks for them.
                let known = others.iter().cloned().map(foca::Member::down);
                foca.apply_many(known, false, &mut runtime)
            }
            Input::Timer { .. } => {
                runtime.out.set_timer(Token(0), (!*announces_once).then_some(now.plus(JOIN)));
                let others = if *runtime.is_accepted { &[] } else { others.as_slice() };
                others.iter().try_for_each(|other| foca.announce(other.clone(), &mut runtime))
            }
            Input::Deadline => match runtime.timers.pop() {
                Some(Reverse((_, timer))) => foca.handle_timer(timer, &mut runtime),
                None => Ok(()),
            },
            Input::Message { message, .. } => foca.handle_data(&message.0, &mut runtime),
            Input::Drain => {
                let result = foca.leave_cluster(&mut runtime);
                runtime.out.exit(JOIN);
                result
            }
            Input::Request { .. }
            | Input::Written { .. }
            | Input::Read { .. }
            | Input::Connected { .. }
            | Input::Disconnected { .. } => Ok(()),
        };
        if let Err(error) = result {
            out.log(error.to_string());
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        self.timers.peek().map(|Reverse((at, _))| *at)
    }

    fn message_kind(packet: &Packet) -> u8 {
        match packet.header().message {
            foca::Message::Ping(_) | foca::Message::Ack(_) => 0,
            foca::Message::PingReq { .. }
            | foca::Message::IndirectPing { .. }
            | foca::Message::IndirectAck { .. }
            | foca::Message::ForwardedAck { .. } => 1,
            foca::Message::Announce | foca::Message::Feed => 2,
            foca::Message::Gossip | foca::Message::Broadcast => 3,
            foca::Message::TurnUndead => 4,
        }
    }

    // The `Debug` text has only the header.
    fn hash_message(packet: &Packet, hasher: &mut impl Hasher) {
        packet.hash(hasher);
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("generation", self.foca.identity().generation);
        let known: Vec<u8> = self.known().iter().map(|id| id.server).collect();
        fields.add("knows", format!("{known:?}"));
    }
}

impl Member {
    /// The living members, among them itself.
    pub(crate) fn known(&self) -> Vec<Id> {
        let others = self.foca.iter_members().map(foca::Member::id);
        let mut known: Vec<Id> = others.chain([self.foca.identity()]).cloned().collect();
        known.sort();
        known
    }
}

impl fmt::Debug for Member {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?} knows {:?}", self.foca.identity(), self.known())
    }
}

/// Carries out what `foca` wants.
struct Runtime<'a, 'b, 'c> {
    now: LocalTime,
    timers: &'a mut Timers,
    is_accepted: &'a mut bool,
    out: &'a mut Output<'b, 'c, Member>,
}

impl foca::Runtime<Id> for Runtime<'_, '_, '_> {
    fn notify(&mut self, notification: Notification<'_, Id>) {
        match notification {
            Notification::MemberUp(id) => self.out.event(format!("sees r{}", id.server)),
            Notification::MemberDown(id) => self.out.event(format!("declares r{} down", id.server)),
            Notification::Active => *self.is_accepted = true,
            Notification::Idle | Notification::Defunct => *self.is_accepted = false,
            Notification::Rejoin(_) => {
                *self.is_accepted = false;
                self.out.event("was declared down, and takes a new name");
            }
            Notification::Rename(..) => {}
        }
    }

    fn send_to(&mut self, to: Id, data: &[u8]) {
        self.out.send(to.server, Packet(data.to_vec()));
    }

    fn submit_after(&mut self, timer: foca::Timer<Id>, after: Duration) {
        let after = Span::from_ms(u64::try_from(after.as_millis()).expect("a day is short"));
        self.timers.push(Reverse((self.now.plus(after), timer)));
    }
}
