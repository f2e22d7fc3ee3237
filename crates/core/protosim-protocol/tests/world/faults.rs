//! The steps of a fault plan begin and end at the right moments, also when they overlap.
//!
//! `PlanRun` joins the scheduler and the injector, as a real run does. The workload is a broadcast:
//! node 0 sends values to four others, and a value is *settled* once enough have acknowledged it.

use std::collections::BTreeMap;

use protosim_engine::engine::{
    BreakpointHit, Dropped, NodeIndex, NodeSet, NodeState, Observation, Pattern, Seed, Setup, Span,
    Stop, Time, World, WorldEvent, Zone,
};
use protosim_engine::faults::*;

use crate::broadcast::{Broadcast, BroadcastNode};

type Broadcasting = World<BroadcastNode>;

const SENDER: NodeIndex = NodeIndex::new(0);
const LIMITS: Limits = Limits { servers: NodeSet::first(5), down_max: 1 };

impl BroadcastNode {
    /// The number of settled values.
    #[must_use]
    const fn settled_count(&self) -> u64 {
        self.next - self.under_way_count
    }
}

fn ms(ms: u64) -> Time {
    Time::ZERO.plus(Span::from_ms(ms))
}

fn world(values: u64) -> Broadcasting {
    World::new(Broadcast::of(values), Setup::of(5), Seed::new(1), ())
}

/// A step that was due, and the nodes that its fault was applied to.
#[derive(Clone, Copy, Debug)]
struct Firing {
    step: usize,
    time: Time,
    observation: Option<Observation>,
    outcome: Result<NodeSet, Skipped>,
}

/// Applies a plan of faults to a world.
struct PlanRun {
    plan: Plan,
    scheduler: Scheduler,
    injector: Injector,
    /// The fault of each step, while it lasts.
    active: Vec<Option<FaultId>>,
    firings: Vec<Firing>,
    /// The last hit of a breakpoint of the test.
    hit: Option<BreakpointHit>,
}

impl PlanRun {
    fn new(plan: Plan, limits: Limits, seed: Seed) -> Self {
        let scheduler = Scheduler::new::<BroadcastNode, Fault>(&plan, seed).unwrap();
        let (active, injector) = (vec![None; plan.steps.len()], Injector::new(limits));
        Self { plan, scheduler, injector, active, firings: Vec::new(), hit: None }
    }

    fn of(steps: &str) -> Self {
        let plan: Plan = serde_json::from_str(&format!("{{\"steps\":[{steps}]}}")).unwrap();
        plan.check::<BroadcastNode>(|_| true).unwrap();
        Self::new(plan, LIMITS, Seed::new(1))
    }

    /// Runs until `limit`, or until a breakpoint of the test is hit.
    fn run_until<R: Resolver<BroadcastNode, ()>>(
        &mut self,
        world: &mut Broadcasting,
        limit: Time,
        resolver: &mut R,
    ) -> Stop {
        loop {
            match self.scheduler.run_until(world, limit, resolver) {
                SchedulerEvent::Begin(step, context) => {
                    let fault = &self.plan.steps[step].action;
                    let done = self.injector.inject(world, fault, &context, resolver);
                    match done {
                        Ok((fault, _)) => self.active[step] = fault,
                        Err(_) => self.scheduler.give_up(world, step),
                    }
                    let outcome = done.map(|(_, nodes)| nodes);
                    let time = world.now();
                    let observation = context.observation;
                    self.firings.push(Firing { step, time, observation, outcome });
                }
                SchedulerEvent::End(step) => {
                    if let Some(fault) = self.active[step].take() {
                        self.injector.end(world, fault);
                    }
                }
                SchedulerEvent::BreakpointHit(hit) => {
                    self.hit = Some(hit);
                    return Stop::BreakpointHit;
                }
                SchedulerEvent::Stopped(stop) => return stop,
            }
        }
    }

    fn heal(&mut self, world: &mut Broadcasting, healed: NodeSet) {
        self.scheduler.disarm(world);
        self.injector.heal(world, healed);
    }

    fn outcomes(&self) -> Vec<(usize, Result<String, Skipped>)> {
        let told = |firing: &Firing| (firing.step, firing.outcome.map(|nodes| nodes.to_string()));
        self.firings.iter().map(told).collect()
    }
}

#[test]
fn crash_happens_at_the_packet_and_lasts_for_its_duration() {
    let mut world = world(100);
    let mut run = PlanRun::of(
        r#"{"on":{"moment":"sent","kind":"Value","nth":30},"do":{"crash":{"node":"subject"}},"for":"30ms"}"#,
    );
    assert_eq!(run.run_until(&mut world, ms(20), &mut ()), Stop::Idle);
    let [firing] = run.firings[..] else { panic!("one step, one firing") };
    let packet = firing
        .observation
        .and_then(|observation| observation.packet)
        .expect("it waited for a packet");
    assert_eq!((packet.from, packet.kind), (SENDER, 0));
    assert_eq!(world.state(SENDER), NodeState::Down);
    let begun = firing.time;
    run.run_until(&mut world, begun.plus(Span::from_ns(29_999_999)), &mut ());
    assert_eq!(world.state(SENDER), NodeState::Down);
    run.run_until(&mut world, begun.plus(Span::from_ms(30)), &mut ());
    assert_ne!(world.state(SENDER), NodeState::Down);
    assert!(run.scheduler.is_finished());
}

#[test]
fn crashes_respect_the_limit_and_power_losses_do_not() {
    let mut world = world(1_000);
    let mut run = PlanRun::of(
        r#"{"at":"1ms","do":{"crash":{"node":"n1"}},"for":"10ms"},
           {"at":"2ms","do":{"crash":{"node":"n2"}},"for":"10ms"},
           {"at":"3ms","do":{"crash":{"node":"n1"}},"for":"10ms"},
           {"at":"20ms","do":{"crash":{"node":"n2"}},"for":"10ms"},
           {"at":"22ms","do":{"power-loss":{"node":"all"}},"for":"50ms"},
           {"at":"25ms","do":{"crash":{"node":"n3"}}},
           {"at":"26ms","do":{"crash":{"node":"unknown"}}}"#,
    );
    run.run_until(&mut world, ms(60), &mut ());
    let all_but_n2 = "{n0 n1 n3 n4}".to_owned();
    assert_eq!(
        run.outcomes(),
        [
            (0, Ok("{n1}".to_owned())),
            (1, Err(Skipped::TooManyDown)),
            (2, Err(Skipped::NoEffect)),
            (3, Ok("{n2}".to_owned())),
            (4, Ok(all_but_n2)),
            (5, Err(Skipped::NoEffect)),
            (6, Err(Skipped::NoNode)),
        ]
    );
    // The crash of n2 is over, but the power loss isn't.
    assert!(world.alive().is_empty());
    run.run_until(&mut world, ms(80), &mut ());
    assert_eq!(world.alive(), NodeSet::first(5));
}

#[test]
fn step_after_another_waits_for_it() {
    let mut world = world(1_000);
    let mut run = PlanRun::of(
        r#"{"on":{"moment":"event","kind":"Settled","nth":5},"do":{"pause":{"node":"n4"}},"for":"1ms"},
           {"after":"3ms","do":{"crash":{"node":"n0"}},"for":"2ms"},
           {"after":"0ns","on":{"moment":"booted"},"do":{"crash":{"node":"subject"}},"for":"4ms"}"#,
    );
    run.run_until(&mut world, ms(100), &mut ());
    let times: Vec<Time> = run.firings.iter().map(|firing| firing.time).collect();
    assert_eq!(times[1], times[0].plus(Span::from_ms(3)));
    // The boots at the start of the run don't count.
    assert_eq!(times[2], times[1].plus(Span::from_ms(2)));
    assert_eq!(world.incarnation(SENDER).number(), 2);
}

/// Packets of the sender are held back until a node has restarted. Then its new process gets them.
#[test]
fn packets_held_back_over_a_restart_reach_the_next_process() {
    let mut world = world(4);
    let mut run = PlanRun::of(
        r#"{"at":"0ns","do":{"hold":{"from":"n0","to":"all","kinds":["Value"]}},"until":{"moment":"booted","node":"n1"}},
           {"after":"2ms","do":{"crash":{"node":"n1"}},"for":"2ms"}"#,
    );
    run.run_until(&mut world, ms(3), &mut ());
    assert_eq!((world.counters().delivered, world.network().in_flight().count()), (0, 16));
    run.run_until(&mut world, ms(10), &mut ());
    assert_eq!(world.incarnation(NodeIndex::new(1)).number(), 1);
    assert_eq!(world.counters().delivered, 32, "each value at each node, each acknowledgement");
    assert_eq!(world.process(SENDER).expect("nothing happened to it").settled_count(), 4);
}

#[test]
fn step_with_two_ends_has_the_earlier_one() {
    // The other server returns after 4 ms.
    for (at_most, ends) in [(3, 3), (9, 4)] {
        let mut world = world(0);
        let mut run = PlanRun::of(&format!(
            r#"{{"at":"1ms","do":{{"pause":{{"node":"n0"}}}},"for":"{}ms",
                 "until":{{"moment":"booted","node":"n1"}}}},
               {{"at":"2ms","do":{{"crash":{{"node":"n1"}}}},"for":"2ms"}}"#,
            at_most - 1
        ));
        run.run_until(&mut world, Time::from_ns(ms(ends).as_ns() - 1), &mut ());
        assert!(run.active[0].is_some());
        run.run_until(&mut world, ms(ends), &mut ());
        assert!(run.active[0].is_none());
        run.run_until(&mut world, ms(5), &mut ());
        assert!(run.scheduler.is_finished(), "nothing waits for the other end");
    }
}

/// One acknowledgement of the first value is delayed until the tenth value is settled. Everything
/// else goes on.
#[test]
fn delayed_packet_arrives_after_the_nth_event() {
    let mut world = world(20);
    let mut run = PlanRun::of(
        r#"{"on":{"moment":"sent","kind":"Acknowledge","node":"n3","identity":0},"do":{"delay-packet":{}},
            "until":{"moment":"event","kind":"Settled","nth":10}},
           {"on":{"moment":"delivered","kind":"Acknowledge","peer":"n3","identity":0},"do":{"heal":{}}}"#,
    );
    run.run_until(&mut world, ms(1_000), &mut ());
    let [delay, arrival] = run.firings[..] else { panic!("both steps have their time") };
    assert_eq!(delay.outcome, Ok([0, 3].map(NodeIndex::new).into_iter().collect()));
    assert!(arrival.time > delay.time.plus(Span::from_ms(1)), "{arrival:?}");
    assert_eq!(world.process(SENDER).expect("nothing happened to it").settled_count(), 20);
    assert_eq!(world.counters().sent, 160, "nothing was sent again");
}

#[test]
fn hung_disks_and_slow_processes_recover_with_the_step() {
    let mut world = world(600);
    let mut run = PlanRun::of(
        r#"{"on":{"moment":"write-started","kind":"settled","nth":20},"do":{"hang-disk":{"node":"subject"}},"for":"40ms"},
           {"after":"60ms","do":{"slow-process":{"node":"n0","step":"1ms"}},"for":"30ms"}"#,
    );
    let mut settled_at = |time| {
        run.run_until(&mut world, ms(time), &mut ());
        world.process(SENDER).expect("it never crashes").settled_count()
    };
    let hung = settled_at(30);
    assert!((12..20).contains(&hung), "{hung}");
    assert_eq!(settled_at(40), hung);
    let slow = settled_at(70);
    assert!(settled_at(80) < slow + 10, "a value takes several steps");
    assert_eq!(settled_at(400), 600);
    let counters = world.counters();
    assert!(counters.requests_hung > 0 && counters.inputs_queued > 0, "{counters:?}");
}

/// Defines "writer": a node with a write under way.
struct Writers;

impl Resolver<BroadcastNode, ()> for Writers {
    fn knows(&self, word: &str) -> bool {
        word == "writer"
    }

    fn resolve(&mut self, world: &Broadcasting, word: &str, _: &TriggerContext) -> Option<NodeSet> {
        let writes = |node: &NodeIndex| world.disk().writes_under_way(*node).len() > 0;
        (word == "writer").then(|| world.nodes().filter(writes).collect())
    }
}

/// The first step waits for the packet with identity 3, the second for the third one of those that
/// n0 gets.
#[test]
fn triggers_match_the_identity_of_packets() {
    let mut world = world(8);
    let mut run = PlanRun::of(
        r#"{"on":{"moment":"sent","kind":"Value","identity":3},"do":{"heal":{}}},
           {"on":{"moment":"delivered","kind":"Acknowledge","node":"n0","identity":3,"nth":3},"do":{"heal":{}}},
           {"on":{"moment":"sent","kind":"Value","identity":8},"do":{"heal":{}}}"#,
    );
    run.run_until(&mut world, ms(1_000), &mut ());
    let seen = |firing: &Firing| {
        let packet = firing
            .observation
            .and_then(|observation| observation.packet)
            .expect("it is about a packet");
        (firing.step, packet.identity)
    };
    let firings: Vec<(usize, u64)> = run.firings.iter().map(seen).collect();
    assert_eq!(firings, [(0, 3), (1, 3)], "there is no eighth value, counted from zero");
}

/// The step waits for the third acknowledgement that reaches a writing node. Most arrive at other
/// times.
#[test]
fn selectors_are_resolved_at_each_observation() {
    let mut world = world(1_000);
    let mut run = PlanRun::of(
        r#"{"on":{"moment":"delivered","kind":"Acknowledge","node":"writer","nth":3},"do":{"pause":{"node":"writer"}}}"#,
    );
    run.run_until(&mut world, ms(1_000), &mut Writers);
    assert_eq!(run.outcomes(), [(0, Ok("{n0}".to_owned()))]);
    assert!(world.is_paused(SENDER));
    assert!(world.counters().delivered > 6);
}

#[test]
fn latest_of_overlapping_faults_wins() {
    let mut world = world(1);
    let mut run = PlanRun::of(
        r#"{"at":"1ms","do":{"slow-disk":{"node":"n0","percent":500}},"for":"10ms"},
           {"at":"2ms","do":{"slow-disk":{"node":"all","percent":900}},"for":"2ms"},
           {"at":"1ms","do":{"skew":{"node":"n0","ppm":70}},"for":"2ms"}"#,
    );
    let mut at = |time| {
        run.run_until(&mut world, ms(time), &mut ());
        (
            world.disk().slowness(SENDER, Zone(0)),
            world.disk().slowness(NodeIndex::new(1), Zone(0)),
            world.skew_ppm(SENDER),
        )
    };
    assert_eq!(at(1), (500, 100, 70));
    assert_eq!(at(2), (900, 900, 70));
    assert_eq!(at(5), (500, 100, 0));
    assert_eq!(at(11), (100, 100, 0));
}

#[test]
fn breakpoint_of_the_driver_stops_the_run() {
    let mut world = world(100);
    let mut run = PlanRun::of(r#"{"at":"1ms","do":{"heal":{}}}"#);
    let settled = Pattern {
        moment: WorldEvent::Event,
        kind: 0,
        nodes: NodeSet::first(5),
        peers: NodeSet::EMPTY,
        identity: None,
    };
    let watch = world.watch(settled, 50);
    assert_eq!(run.run_until(&mut world, Time::MAX, &mut ()), Stop::BreakpointHit);
    assert_eq!(run.hit.map(|hit| hit.watch), Some(watch));
    assert_eq!(run.run_until(&mut world, Time::MAX, &mut ()), Stop::Idle);
}

/// Three healed nodes settle all values. The others keep their faults.
#[test]
fn healing_leaves_other_nodes_broken() {
    let mut world = world(200);
    let mut run = PlanRun::of(
        r#"{"at":"0ns","do":{"isolate":{"node":"n0"}}},
           {"at":"0ns","do":{"rates":{"from":"all","to":"all","change":{"loss_ppm":0}}}},
           {"at":"1ms","do":{"crash":{"node":"n1"}}},
           {"at":"1ms","do":{"pause":{"node":"n2"}}},
           {"at":"1ms","do":{"pause":{"node":"n4"}}},
           {"at":"500ms","do":{"power-loss":{"node":"all"}}}"#,
    );
    run.run_until(&mut world, ms(100), &mut ());
    let healed: NodeSet = [0, 1, 2, 3].map(NodeIndex::new).into_iter().collect();
    run.heal(&mut world, healed);
    run.run_until(&mut world, ms(1_000), &mut ());
    assert_eq!(world.process(SENDER).expect("nothing happened to it").settled_count(), 200);
    assert_eq!(world.alive(), NodeSet::first(5));
    let last = NodeIndex::new(4);
    assert!(world.is_paused(last) && !world.is_paused(NodeIndex::new(2)));
    assert!(world.network().is_cut(SENDER, last) && world.network().is_cut(last, SENDER));
    assert!(!world.network().is_cut(SENDER, NodeIndex::new(1)));
}

const SHAPE: SwarmConfig<'_> = SwarmConfig {
    patterns: (3, 40),
    nodes: 5,
    servers: &[(4, "n0"), (1, "n1"), (1, "n2"), (1, "n3"), (1, "n4")],
    clients: &[(1, "n4")],
    all_servers: "all",
    span: Span::from_ms(500),
    timeout: Span::from_ms(20),
    handovers: &[],
    leader: "n0",
    new_leader: "Settled",
    server_count: 5,
    has_leases: true,
    triggers: &[
        TriggerTemplate { weight: 3, moment: WorldEventName::Event, kind: "Settled", times: 100 },
        TriggerTemplate { weight: 2, moment: WorldEventName::Sent, kind: "Value", times: 500 },
        TriggerTemplate {
            weight: 1,
            moment: WorldEventName::Delivered,
            kind: "Acknowledge",
            times: 400,
        },
    ],
    holds: &[(1, "Value"), (1, "Acknowledge")],
    zones: &[(1, "settled")],
};

/// Runs a drawn swarm, heals all nodes and finishes the broadcast.
fn run(world: &mut Broadcasting, seed: Seed, swarm: &Swarm) -> PlanRun {
    let Swarm { links, disks, uptime, ref plan, .. } = *swarm;
    world.reset(Setup { links, disks, uptime, ..Setup::of(5) }, seed);
    let limits = Limits { down_max: 2, ..LIMITS };
    let mut run = PlanRun::new(plan.clone(), limits, seed);
    run.run_until(world, ms(3_000), &mut ());
    run.heal(world, NodeSet::first(5));
    let stop = run.run_until(world, ms(60_000), &mut ());
    assert_eq!(stop, Stop::Idle, "seed {seed:?}");
    assert_eq!(world.process(SENDER).expect("it was healed").settled_count(), 100, "seed {seed:?}");
    run
}

#[test]
fn swarm_survives_serialisation() {
    let mut world = world(100);
    for number in 0..50 {
        let seed = Seed::new(number);
        let swarm = draw(seed, &SHAPE);
        run(&mut world, seed, &swarm);
        let first = (world.trace_hash(), *world.counters());
        let text = serde_json::to_string_pretty(&swarm).unwrap();
        let read: Swarm = serde_json::from_str(&text).unwrap();
        assert_eq!(read, swarm);
        run(&mut world, seed, &read);
        assert_eq!((world.trace_hash(), *world.counters()), first, "seed {number}");
    }
}

/// Over hundreds of seeds all kinds of faults occur, most have an effect, and crashes meet work.
#[test]
fn swarms_draw_all_faults_and_crashes_meet_work() {
    let mut world = world(100);
    let mut done: BTreeMap<&str, u32> = BTreeMap::new();
    let mut due = 0;
    let mut skipped = 0;
    let mut calm = 0;
    let mut crashes = 0;
    let mut while_writing = 0;
    let mut torn = 0;
    let mut dropped = [0; Dropped::COUNT];
    for number in 0..400 {
        let swarm = draw(Seed::new(number), &SHAPE);
        swarm.plan.check::<BroadcastNode>(|word| word.is_built_in(5)).unwrap();
        calm += u32::from(swarm.plan.steps.is_empty());
        let run = run(&mut world, Seed::new(number), &swarm);
        for firing in &run.firings {
            due += 1;
            match firing.outcome {
                Ok(_) => {
                    *done.entry(run.plan.steps[firing.step].action.name()).or_default() += 1;
                }
                Err(_) => skipped += 1,
            }
        }
        let counters = world.counters();
        crashes += counters.crashes;
        while_writing += counters.crashes_while_writing;
        torn += counters.writes_resolved;
        for (sum, count) in dropped.iter_mut().zip(counters.dropped) {
            *sum += count;
        }
    }
    // Disk faults are drawn separately, for protocols that tolerate them.
    let disk = Fault::NAMES.iter().position(|name| *name == "rot").unwrap();
    let extremes = Fault::NAMES.iter().position(|name| *name == "delay-packet").unwrap();
    for name in Fault::NAMES[..disk].iter().chain(&Fault::NAMES[extremes..]) {
        let others =
            ["restart", "wait", "heal", "lose", "replace-disk", "copy-disk", "restore-disk"];
        let of_programs = [
            "kill",
            "terminate",
            "upgrade",
            "stall",
            "bit-rot",
            "outage",
            "slow-dns",
            "fail-dns",
            "move-name",
            "fail-http",
            "fail-job",
            "skip-time",
            "drop-idle",
            "kill-process",
            "schedule",
        ];
        let is_drawn = !others.contains(name) && !of_programs.contains(name);
        assert_eq!(done.contains_key(name), is_drawn, "{name} {done:?}");
    }
    assert!(calm > 0 && calm < 40, "{calm}");
    assert!(skipped * 3 < due, "{skipped} of {due}");
    assert!(while_writing * 5 > crashes, "{while_writing} of {crashes}");
    assert!(torn > 200, "{torn}");
    assert!(
        dropped[Dropped::Cut.index()] > 1_000 && dropped[Dropped::Lost.index()] > 1_000,
        "{dropped:?}"
    );
}
