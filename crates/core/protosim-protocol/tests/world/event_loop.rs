//! Tests of the engine's event loop: panics, limits, deadlines, busy nodes and disk reads.
//!
//! Each test tells a `Puppet` process what to do, and compares the inputs that it reports.

use protosim_engine::engine::*;

/// A command for a [`Puppet`].
#[derive(Clone, Debug)]
enum Act {
    Panic,
    Write { offset: u64, bytes: Vec<u8> },
    Read { offset: u64, size: u32 },
    Report(u64),
    SetDeadline(LocalTime),
    Send(NodeIndex, u64),
    Work(Span),
    ReportTwice,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Report {
    Number(u64),
    Bytes(Vec<u8>),
    Failed,
    Written(Token),
    Deadline(LocalTime),
    Heard(NodeIndex, u64),
}

impl Event for Report {
    fn describe(&self) -> (u8, u64) {
        let digest = match self {
            Self::Number(number) => *number,
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Failed => 0,
            Self::Written(token) => token.0,
            Self::Deadline(time) => time.as_ns(),
            Self::Heard(from, word) => word ^ u64::from(from.number()),
        };
        (0, digest)
    }
}

/// Follows commands and reports its inputs as events.
#[derive(Debug)]
struct Puppet {
    deadline: Option<LocalTime>,
    written: u64,
}

impl Process for Puppet {
    type Message = u64;
    type Event = Report;
    type Command = Act;
    type Blueprint = ();
    type Disks = protosim_disk::Disk;

    const MESSAGE_KINDS: &'static [&'static str] = &["word"];
    const EVENT_KINDS: &'static [&'static str] = &["report"];
    const ZONES: &'static [&'static str] = &["zone"];

    fn describe(&word: &u64) -> MessageInfo {
        MessageInfo { kind: 0, identity: word, digest: word, size: 8, resent_after: Span::ZERO }
    }

    fn boot((): &(), _: &Boot) -> Self {
        Self { deadline: None, written: 0 }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, context: &mut Context<'_, Self>) {
        match input {
            Input::Start | Input::Drain => {}
            Input::Message { from, message } => context.event(Report::Heard(from, message)),
            Input::Written { token, .. } => context.event(Report::Written(token)),
            Input::Read { result: Ok(bytes), .. } => context.event(Report::Bytes(bytes.to_vec())),
            Input::Read { result: Err(_), .. } => context.event(Report::Failed),
            Input::Deadline => {
                self.deadline = None;
                context.event(Report::Deadline(now));
            }
            Input::Command(Act::Panic) => panic!("panic on command at node {}", context.node()),
            Input::Command(Act::Write { offset, bytes }) => {
                self.written += 1;
                context.write(Token(self.written), Zone(0), offset, &bytes);
            }
            Input::Command(Act::Read { offset, size }) => {
                context.read(Token(0), Zone(0), offset, size);
            }
            Input::Command(Act::Report(number)) => context.event(Report::Number(number)),
            Input::Command(Act::SetDeadline(deadline)) => self.deadline = Some(deadline),
            Input::Command(Act::Send(to, word)) => context.send(to, word),
            Input::Command(Act::Work(span)) => {
                context.charge(span);
                context.event(Report::Deadline(now));
            }
            Input::Command(Act::ReportTwice) => {
                context.event(Report::Number(1));
                context.event(Report::Number(2));
            }
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        self.deadline
    }
}

/// Records events. It ends the run at a certain one.
#[derive(Debug, Default)]
struct Recorder {
    reports: Vec<Report>,
    last_word: Option<u64>,
    panics: Vec<String>,
    steps: (u32, u32),
}

impl Observer<Puppet> for Recorder {
    fn event(&mut self, _: Time, _: NodeIndex, event: &Report) {
        self.reports.push(event.clone());
    }

    fn before_step(&mut self, _: Time, _: NodeIndex, _: &Puppet, _: &Input<'_, Puppet>) {
        self.steps.0 += 1;
    }

    fn after_step(&mut self, _: Time, _: NodeIndex, _: Nodes<'_, Puppet>) {
        self.steps.1 += 1;
    }

    fn panicked(&mut self, _: Time, _: NodeIndex, message: &str) {
        self.panics.push(message.to_owned());
    }

    fn stops(&self) -> bool {
        self.last_word.is_some_and(|last| self.reports.contains(&Report::Number(last)))
    }
}

type TestWorld = World<Puppet, Recorder>;

const ONLY: NodeIndex = NodeIndex::new(0);
const ONE: NodeIndex = NodeIndex::new(1);

fn test_world(setup: Setup) -> TestWorld {
    World::new((), setup, Seed::new(1), Recorder::default())
}

fn reports(world: &mut TestWorld) -> Vec<Report> {
    std::mem::take(&mut world.observer_mut().reports)
}

#[test]
fn panic_stops_the_world_until_its_reset() {
    let mut world = test_world(Setup::of(3));
    world.command(ONE, Act::Panic);
    let panicked = Panicked { node: ONE, message: "panic on command at node n1".to_owned() };
    assert_eq!(world.run_until(Time::MAX), Stop::Panicked(panicked.clone()));
    assert_eq!(world.observer().panics, ["panic on command at node n1"]);
    assert_eq!(world.run_until(Time::MAX), Stop::Panicked(panicked), "it never runs on");
    world.reset(Setup::of(3), Seed::new(1));
    world.command(ONE, Act::Report(7));
    assert_eq!(world.run_until(Time::MAX), Stop::Idle);
    assert_eq!(reports(&mut world), [Report::Number(7)]);
}

#[test]
fn observer_and_budget_stop_a_run_at_the_exact_event() {
    let mut world = test_world(Setup { events_max: 6, ..Setup::of(2) });
    for number in 0..10 {
        world.command(ONE, Act::Report(number));
    }
    world.observer_mut().last_word = Some(1);
    assert_eq!(world.run_until(Time::MAX), Stop::Observer);
    assert_eq!(world.counters().events, 4, "two boots, two commands");
    world.observer_mut().last_word = None;
    assert_eq!(world.run_events(Time::MAX, 1), Stop::Budget);
    assert_eq!(world.counters().events, 5);
    assert_eq!(world.run_until(Time::MAX), Stop::Budget);
    assert_eq!(world.counters().events, 6);
}

#[test]
fn read_returns_the_bytes_at_its_completion() {
    let mut world = test_world(Setup::of(1));
    world.command(ONLY, Act::Write { offset: 4_094, bytes: vec![5; 4] });
    world.command(ONLY, Act::Read { offset: 4_094, size: 4 });
    world.run_until(Time::MAX);
    let events = reports(&mut world);
    let [Report::Bytes(first), Report::Written(Token(1))] = &events[..] else {
        panic!("by default a read is quicker: {events:?}")
    };
    assert_eq!(*first, [0; 4]);
    world.command(ONLY, Act::Read { offset: 4_090, size: 9 });
    world.run_until(Time::MAX);
    assert_eq!(reports(&mut world), [Report::Bytes(vec![0, 0, 0, 0, 5, 5, 5, 5, 0])]);
}

#[test]
fn deadline_follows_the_clock() {
    let mut world = test_world(Setup::of(1));
    let deadline = clock::ORIGIN.plus(Span::from_ms(10));
    world.command(ONLY, Act::SetDeadline(deadline));
    world.run_until(Time::from_ns(1_000_000));
    // The clock shows the remaining nine milliseconds in six.
    world.set_skew(ONLY, 500_000);
    world.run_until(Time::from_ns(6_999_999));
    assert!(reports(&mut world).is_empty());
    world.run_until(Time::from_ns(7_000_000));
    assert_eq!(reports(&mut world), [Report::Deadline(deadline)]);
    // A later deadline replaces the earlier one. An overdue one is served at once.
    let now = world.local_time(ONLY);
    world.command(ONLY, Act::SetDeadline(now.plus(Span::from_ms(1))));
    world.run_until(world.now());
    world.command(ONLY, Act::SetDeadline(now.plus(Span::from_ms(9))));
    world.run_until(world.now().plus(Span::from_ms(5)));
    assert!(reports(&mut world).is_empty());
    world.command(ONLY, Act::SetDeadline(LocalTime::ZERO));
    world.run_until(world.now());
    assert_eq!(reports(&mut world).len(), 1);
    assert_eq!(world.run_until(Time::MAX), Stop::Idle);
    assert!(reports(&mut world).is_empty(), "what was asked for before is forgotten");
}

#[test]
fn busy_process_takes_inputs_one_by_one() {
    let mut world = test_world(Setup::of(1));
    let at = |ms| clock::ORIGIN.plus(Span::from_ms(ms));
    world.command(ONLY, Act::SetDeadline(at(3)));
    for number in 1..4 {
        world.command(ONLY, Act::Work(Span::from_ms(10)));
        world.command(ONLY, Act::Report(number));
    }
    world.run_until(Time::MAX);
    let expected = [
        Report::Deadline(at(0)),
        Report::Number(1),
        Report::Deadline(at(10)),
        Report::Deadline(at(10)),
        Report::Number(2),
        Report::Deadline(at(20)),
        Report::Number(3),
    ];
    assert_eq!(reports(&mut world), expected);
    assert_eq!(world.counters().inputs_queued, 5);
}

#[test]
fn crash_ends_the_step_of_a_busy_process() {
    let mut world = test_world(Setup::of(1));
    world.command(ONLY, Act::Work(Span::from_secs(9)));
    world.command(ONLY, Act::Report(1));
    world.run_until(Time::from_ns(1));
    assert!(world.crash(ONLY) && world.restart(ONLY));
    world.run_until(world.now());
    world.command(ONLY, Act::Report(2));
    world.run_until(world.now());
    assert_eq!(reports(&mut world), [Report::Deadline(clock::ORIGIN), Report::Number(2)]);
}

#[test]
fn clocks_are_unrelated_and_some_start_just_below_the_uptime() {
    let wrap = LocalTime::from_ns(1_000 << 32);
    let mut world = test_world(Setup { uptime: wrap.since(LocalTime::ZERO), ..Setup::of(5) });
    let mut starts: Vec<LocalTime> = world.nodes().map(|node| world.local_time(node)).collect();
    assert!(starts.iter().all(|start| *start <= wrap));
    let near = starts.iter().filter(|start| wrap.since(**start) <= world::UPTIME).count();
    assert!((1..5).contains(&near), "{starts:?}");
    starts.sort_unstable();
    starts.dedup();
    assert_eq!(starts.len(), 5);
    assert_eq!(world.wall_time(ONE), clock::EPOCH);
    assert_eq!(world.clocks_wrapped(), 0);
    world.run_until(Time::ZERO.plus(world::UPTIME));
    assert_eq!(world.clocks_wrapped(), near as u64);
}

/// A breakpoint stops a step between two effects. The second one follows unless the node crashes.
#[test]
fn step_continues_after_a_breakpoint() {
    for crashes in [false, true] {
        let mut world = test_world(Setup::of(2));
        world.command(ONE, Act::ReportTwice);
        let pattern = Pattern {
            moment: WorldEvent::Event,
            kind: 0,
            nodes: NodeSet::only(ONE),
            peers: NodeSet::EMPTY,
            identity: None,
        };
        world.watch(pattern, 1);
        assert_eq!(world.run_until(Time::MAX), Stop::BreakpointHit);
        assert_eq!(
            world.run_until(Time::MAX),
            Stop::BreakpointHit,
            "a hit that is not taken stops the world"
        );
        assert!(world.take_hit().is_some());
        if crashes {
            world.crash(ONE);
        }
        world.run_until(Time::MAX);
        let second = if crashes { None } else { Some(Report::Number(2)) };
        assert_eq!(
            reports(&mut world),
            [Report::Number(1)].into_iter().chain(second).collect::<Vec<_>>()
        );
        let (before, after) = world.observer().steps;
        assert_eq!(before - after, u32::from(crashes), "a step cut short is never over");
    }
}

#[test]
fn command_for_a_node_that_is_down_is_dropped() {
    let mut world = test_world(Setup {
        links: LinkRates { loss_ppm: 1_000_000, ..LinkRates::default() },
        ..Setup::of(2)
    });
    world.run_until(Time::ZERO);
    world.command(ONE, Act::Send(ONE, 3));
    world.command(ONE, Act::Send(NodeIndex::new(0), 4));
    world.run_until(Time::MAX);
    assert_eq!(reports(&mut world), [Report::Heard(ONE, 3)]);
    world.crash(ONE);
    world.command(ONE, Act::Report(1));
    world.run_until(Time::MAX);
    assert!(reports(&mut world).is_empty());
    assert_eq!(world.counters().commands_dropped, 1);
}

#[test]
fn failed_read_is_reported() {
    let mut world = test_world(Setup {
        disks: DiskRates { error_ppm: 1_000_000, ..DiskRates::default() },
        ..Setup::of(1)
    });
    world.command(NodeIndex::new(0), Act::Read { offset: 0, size: 4 });
    world.run_until(Time::MAX);
    assert_eq!(reports(&mut world), [Report::Failed]);
}
