//! The library API for a run in progress: pausing it, forking it, injecting faults and running
//! commands. None of these may change the original run.

use std::sync::{Arc, Barrier};

use protosim_cluster::config::Flags;
use protosim_cluster::observer::{Alert, Observer, PacketStage, RunEvent};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::{Cluster, Simulation, SimulationError};
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::faults::{Fault, Selector};
use protosim_engine::run::Verdict;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_traffic::Detail;
use test_effort::quick_or_full;

use crate::store::store;
use crate::support::{Project, exit};

pub(crate) fn load(project: &Project) -> Arc<Cluster> {
    let path = project.directory.join("protosim.toml");
    protosim_config::load(&path, protosim_workloads::REGISTRY, Flags::default()).unwrap()
}

pub(crate) fn calm(cluster: &Arc<Cluster>) -> Scenario {
    cluster.draw(Seed::new(0), &Overrides { profile: Profile::Calm, ..Overrides::default() })
}

fn ms(count: u64) -> Time {
    Time::ZERO.plus(Span::from_ms(count))
}

#[test]
fn fork_of_a_fork_ends_like_the_straight_run() {
    let cluster = load(&store("forks"));
    for seed in (0..quick_or_full(2, 10)).map(Seed::new) {
        let scenario = cluster.draw(seed, &Overrides::default());
        let straight = Simulation::boot(&cluster, &scenario).unwrap().finish();
        let end = straight.virtual_time.as_ns();

        let mut stream = seed.stream("forks");
        let mut copies = vec![Simulation::boot(&cluster, &scenario).unwrap()];
        for _ in 0..2 {
            let last = copies.last_mut().unwrap();
            last.run_until(Time::from_ns(stream.within(last.now().as_ns(), end)));
            let fork = last.fork();
            copies.push(fork);
        }
        for copy in copies {
            let outcome = copy.finish();
            assert_eq!(outcome.trace_hash, straight.trace_hash);
            assert_eq!(outcome.verdict, straight.verdict);
        }
    }
}

#[derive(Clone, Debug, Default)]
struct RequestNames(Vec<String>);

impl Observer for RequestNames {
    fn detail(&self) -> Detail {
        Detail::Exchanges
    }

    fn observe(&mut self, _: Time, event: &RunEvent<'_>) -> Option<Alert> {
        if let RunEvent::Packet(PacketStage::Sent, transit) = event {
            self.0.push(transit.annotation.request()?.name.clone());
        }
        None
    }
}

#[test]
fn added_observer_gets_the_detail_that_it_needs_and_changes_nothing() {
    let config = "machines.hub = { run = 'python3 -S {dir}/health.py hub', ready.port = 80 }\n\
        workload.suite.command = 'bash -c \"echo pay job:7 > /dev/tcp/hub/80\"'";
    let project = Project::new("observer", config);
    project.write("health.py", include_str!("health.py"));
    let cluster = load(&project);
    let mut run = Simulation::boot(&cluster, &calm(&cluster)).unwrap();
    let unobserved = run.fork();

    run.add_observer(RequestNames::default());
    run.run_until(Time::MAX);
    assert_eq!(run.observer::<RequestNames>().0, ["pay job:*"]);
    assert_eq!(run.finish().trace_hash, unobserved.finish().trace_hash);
}

#[test]
fn faults_and_commands_in_a_fork_leave_the_original_alone() {
    let script = "echo start >> starts; sync; exec sleep 1000";
    let cluster = load(&Project::new("exec", &format!("machines.db.run = '{script}'")));
    let scenario = calm(&cluster);
    let straight = Simulation::boot(&cluster, &scenario).unwrap().finish();
    let mut run = Simulation::boot(&cluster, &scenario).unwrap();
    run.run_until(ms(100));

    let mut fork = run.fork();
    let node = Selector::new("db");
    fork.inject(&Fault::PowerLoss { nodes: node.clone() }).unwrap();
    assert_eq!(fork.exec("db", "true"), Err(SimulationError::Off("db".to_owned())));
    fork.inject(&Fault::Restart { node }).unwrap();
    fork.run_until(ms(1_000));
    assert_eq!(fork.exec("db", "cat starts").unwrap().stdout, ["start", "start"]);
    let failed = fork.exec("db", "echo no >&2; exit 3").unwrap();
    assert_eq!(failed.stderr, ["no"]);
    assert_eq!(fork.exec("web", "true"), Err(SimulationError::NoSuchMachine("web".to_owned())));
    assert!(matches!(fork.exec("db", "sleep 1000"), Err(SimulationError::Unfinished(_))));

    assert_eq!(run.fork().exec("db", "cat starts").unwrap().stdout, ["start"]);
    assert_eq!(run.finish().trace_hash, straight.trace_hash);
}

#[test]
fn different_clusters_run_at_once() {
    let other =
        "[machines.web]\ncount = 2\nrun = 'sleep 3; echo bad; sleep 1000'\nforbid = ['bad']";
    let clusters = [load(&store("one")), load(&Project::new("other", other))];
    let alone = |cluster| Simulation::boot(cluster, &calm(cluster)).unwrap().finish();
    let expected = clusters.each_ref().map(alone);
    assert_eq!(expected[0].verdict, Verdict::Pass);
    assert!(expected[1].finding().unwrap().message.headline.starts_with("web-"));

    // They take turns on one thread, and so they do on another one at the same time.
    let barrier = Barrier::new(2);
    let together = || {
        barrier.wait();
        let mut runs =
            clusters.each_ref().map(|cluster| Simulation::boot(cluster, &calm(cluster)).unwrap());
        for step in 0..100 {
            for run in &mut runs {
                run.run_until(ms(100 * step));
            }
        }
        assert_eq!(
            runs.map(|run| run.finish().trace_hash),
            expected.each_ref().map(|outcome| outcome.trace_hash)
        );
    };
    std::thread::scope(|scope| {
        scope.spawn(together);
        together();
    });
}

#[test]
fn command_runs_at_any_moment_and_leaves_the_run_as_it_was() {
    let file =
        "forbid = ['four']\nmachines.db.run = 'sh {dir}/count'\nworkload.suite.command = 'sleep 9'";
    let project = Project::new("", file);
    project.write(
        "count",
        "for n in one two three four; do sleep 2; echo $n >n; echo $n; done; sleep 9",
    );
    let scenario = r#"{"format": 1, "duration": "9s"}"#;
    project.write("run.json", scenario);
    let at = |moment| project.run(&format!("replay run.json --at {moment} --exec db cat n"));
    at("2s").has(exit::OK, &["2.000000s  db$ cat n\none\n"]);
    at("log:three").has(exit::OK, &["cat n\nthree\n"]);
    at("violation").has(exit::OK, &["cat n\nfour\n"]);
    at("log:five").has(exit::BAD_INPUT, &["no log line of this run contains `five`"]);
    at("soon").has(exit::BAD_INPUT, &["may also be `violation`"]);
    let hash = |more| project.run(&format!("replay run.json --format json{more}")).trace_hash();
    assert_eq!(hash(" --exec db rm n"), hash(""));
    project.run("replay run.json --exec web true").has(exit::BAD_INPUT, &["use one of: db, c0"]);
}
