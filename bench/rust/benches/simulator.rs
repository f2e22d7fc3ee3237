//! Benchmarks of the simulator and of its components.

use std::hint::black_box;

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use protosim_bench::simulator::by_us;
use protosim_bench::simulator::clusters::{SwarmConfig, run, sweep};
use protosim_engine::engine::queue::Queue;
use protosim_engine::engine::trace::Trace;
use protosim_engine::engine::{Seed, Span, Time};
use vsr_core::checksum::Checksum;
use vsr_core::header::Header;
use vsr_core::number::ClusterId;
use vsr_sim::scenario::Overrides;

/// Messages of the broadcast: the engine alone, without listeners.
fn broadcast(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("broadcast");
    group.throughput(Throughput::Elements(by_us(10_000).messages));
    group.bench_function("10000 values", |bencher| bencher.iter(|| by_us(10_000)));
    group.finish();
}

/// Clusters without faults, for several numbers of replicas and clients and several pipelines.
/// Elements are messages.
fn calm(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("calm");
    let shape = SwarmConfig { requests: 2_000, ..SwarmConfig::default() };
    let shapes = (1..=7)
        .map(|replicas| (format!("replicas {replicas}"), SwarmConfig { replicas, ..shape }))
        .chain(
            [1, 100]
                .map(|clients| (format!("clients {clients}"), SwarmConfig { clients, ..shape })),
        )
        .chain([1, 64].map(|pipeline| {
            (format!("pipeline {pipeline}"), SwarmConfig { pipeline, clients: 64, ..shape })
        }));
    for (name, shape) in shapes {
        let scenario = shape.scenario();
        group.throughput(Throughput::Elements(run(&scenario).messages));
        group.bench_function(BenchmarkId::from_parameter(name), |bencher| {
            bencher.iter(|| run(&scenario));
        });
    }
    group.finish();
}

/// Drawn seeds with all checkers. Elements are seeds.
fn swarm(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("swarm");
    group.throughput(Throughput::Elements(50));
    group.bench_function("50 seeds", |bencher| {
        bencher.iter(|| sweep(0..50, &Overrides::default()));
    });
    group.finish();
}

/// The costs that each event and each message has.
fn parts(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("parts");
    group.throughput(Throughput::Elements(1));
    group.bench_function("queue: one in, one out, 100 waiting", |bencher| {
        let mut queue = Queue::default();
        let mut stream = Seed::new(1).stream("bench");
        let delays: Vec<Span> =
            (0..1_024).map(|_| Span::from_ns(stream.below(10_000_000))).collect();
        let mut delays = delays.into_iter().cycle();
        let mut next = || delays.next().expect("it goes round");
        for thing in 0..100_u32 {
            queue.push(Time::ZERO.plus(next()), thing);
        }
        bencher.iter(|| {
            let (now, thing) = queue.pop_until(Time::MAX).expect("a hundred wait");
            queue.push(now.plus(next()), thing);
        });
    });
    group.bench_function("trace: a record of four words", |bencher| {
        let mut trace = Trace::default();
        bencher.iter(|| trace.add(black_box([1, 2, 3, 4])));
    });
    let header = Header::root(ClusterId::new(1));
    let bytes = header.encode();
    group.bench_function("header: encoded", |bencher| bencher.iter(|| black_box(&header).encode()));
    group.bench_function("header: believed", |bencher| {
        bencher.iter(|| Header::decode(black_box(&bytes)));
    });
    group.bench_function("checksum of 64 bytes", |bencher| {
        bencher.iter(|| Checksum::of(black_box(&bytes[..64])));
    });
    group.finish();
}

criterion_group!(benches, broadcast, calm, swarm, parts);
criterion_main!(benches);
