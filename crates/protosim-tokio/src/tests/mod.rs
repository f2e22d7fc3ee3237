//! What programs find on a simulated machine, with a small network in the place of the simulator.

mod counter;
mod failures;
mod files;
mod network;
mod schedules;
mod services;
mod threads;
mod time;

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::computer::Computer;
use crate::kernel::clock::MS;
use crate::kernel::entropy::{mix2, stable_hash};
use crate::kernel::segment::Segment;
use crate::kernel::with;
use crate::program::{Machine, Task};
use crate::run::on_fresh_thread;

/// What a test runs on each machine.
type Program = fn(Machine) -> Task<io::Result<()>>;

const START: u64 = 1_000 * MS;
const WALL: u64 = 1_767_225_600_000 * MS;

/// Programs end within this time.
const END: u64 = START + 60_000 * MS;

/// What arrives at a machine.
enum Arrival {
    Packet { from: u8, segment: Segment },
    Written { token: u64 },
}

/// Runs a program on each of `machines` machines, and returns a hash of all packets.
#[track_caller]
fn run(machines: u8, program: Program) -> u64 {
    let (first, second) = (outcome(machines, program), outcome(machines, program));
    assert_eq!(first, second, "two runs differ");
    first.unwrap_or_else(|panic| panic!("{panic}"))
}

/// The panic of a program.
#[track_caller]
fn failure(program: Program) -> String {
    outcome(1, program).expect_err("the program fails")
}

fn outcome(machines: u8, program: Program) -> Result<u64, String> {
    let mut outcome = Err("the run has no end".to_owned());
    on_fresh_thread(0, &mut || outcome = simulate(machines, program));
    outcome
}

fn simulate(machines: u8, program: Program) -> Result<u64, String> {
    let mut hash = 0;
    let mut arrivals: BTreeMap<(u64, u64), (u8, Arrival)> = BTreeMap::new();
    let mut computers: Vec<Computer> =
        (0..machines).map(|me| Computer::new((me, machines), me.into(), START)).collect();
    for (me, computer) in (0..).zip(&mut computers) {
        let task = program(Machine::new(me, machines));
        computer.spawn(Box::pin(async {
            task.await.expect("the program has no error");
            with(|kernel| kernel.process_end = Some(String::new()));
        }));
    }
    let (mut now, mut count, mut running) = (START, 0, machines);
    // The last time at which each machine was busy.
    let mut next = Some(0..machines);
    while running > 0 && now < END {
        for me in next.take().unwrap_or_default() {
            let computer = &mut computers[usize::from(me)];
            let arrived =
                arrivals.first_key_value().filter(|((at, _), (to, _))| *at <= now && *to == me);
            let arrival = arrived.map(|(key, _)| *key).and_then(|key| arrivals.remove(&key));
            let kernel = computer.kernel();
            kernel.begin(now, WALL + now - START, mix2(me.into(), now));
            match arrival {
                Some((_, Arrival::Packet { from, segment })) => kernel.take(from, segment),
                Some((_, Arrival::Written { token })) => kernel.disk_answered(token, Ok(())),
                None => {}
            }
            // A panic outside of tasks passes through the runtime. The kernel remembers it.
            catch_unwind(AssertUnwindSafe(|| computer.run())).ok();
            let kernel = computer.kernel();
            if let Some(panic) = kernel.panic.take() {
                std::mem::forget(computers);
                return Err(panic);
            }
            if kernel.process_end.take().is_some() {
                running -= 1;
                computer.end_process();
            }
            let kernel = computer.kernel();
            kernel.flush();
            for packet in kernel.leaving() {
                hash = mix2(hash, stable_hash(&(now, &packet.segment)));
                let arrival = Arrival::Packet { from: me, segment: packet.segment };
                count += 1;
                arrivals.insert((now + MS / 2, count), (packet.to, arrival));
            }
            for (token, _) in kernel.disk.leaving() {
                count += 1;
                arrivals.insert((now + MS, count), (me, Arrival::Written { token }));
            }
        }
        let arrival = arrivals.first_key_value().map(|((at, _), (to, _))| (*at, *to));
        let deadlines = (0..).zip(&computers);
        let deadlines =
            deadlines.filter_map(|(me, computer)| Some((computer.known_kernel().deadline()?, me)));
        let Some((at, me)) = deadlines.chain(arrival).min() else { break };
        now = now.max(at);
        next = Some(me..me + 1);
    }
    if running > 0 { Err(format!("{running} programs have not ended")) } else { Ok(hash) }
}
