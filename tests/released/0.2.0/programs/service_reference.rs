//! The fragments and the names in the tables of the manual's pages on Rust services.

use std::collections::BTreeMap;
use std::io;

use protosim::Span;
use protosim::service::{self, Executable, FaultMix, Machine, Server, Test};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Operation {
    Acquire,
    Renew,
}

type Answer = Option<String>;

mod store {
    pub(super) async fn serve() -> std::io::Result<()> {
        std::future::pending().await
    }
}

async fn call(_: Server, _: Operation) -> io::Result<Answer> {
    Ok(None)
}

fn server(me: Machine) -> Executable {
    let peers = me.servers().map(|server| server.port(7000));
    Executable::new("store").arg(me.number()).args(peers)
}

/// The state is the ID of the last lease. `answer` is `None` if the client gave up.
fn step(last: &Answer, operation: &Operation, answer: Option<&Answer>) -> Vec<Answer> {
    match (operation, answer) {
        (Operation::Acquire, Some(Some(id))) => vec![Some(id.clone())],
        (Operation::Renew, Some(Some(id))) if last.as_ref() != Some(id) => vec![],
        // A lease may expire at any time, so a refusal is always right.
        _ => vec![last.clone()],
    }
}

fn publish(me: Machine, term: u64) {
    me.show("leads", term);
}

fn invariant(test: Test) -> Test {
    test.always("one-leader-per-term", |leaders: &mut BTreeMap<String, usize>, servers| {
        let mut all = servers.shown("leads").enumerate();
        all.try_for_each(|(server, term)| match term {
            Some(term) => protosim::same(leaders, term.to_owned(), server),
            None => Ok(()),
        })
    })
}

fn upgrade() -> service::Untested<Operation, Answer> {
    service::test_upgrade(|_| Executable::new("old/store"), |_| store::serve(), call)
}

fn leases() -> Test {
    service::test(server, call)
        .operations(|_| Operation::Acquire)
        .nondeterministic_model(|_| (), step)
        .servers(3)
        .requests(10)
        .timeout(Span::from_secs(1))
        .restart()
        .inherit_env("NAME")
        .seeds(0..20)
        .regressions("DIRECTORY")
        .fault_mix(FaultMix::Application)
        .profile(protosim::Profile::HarshDisk)
        .eventually("recovers", Span::from_secs(10), |_| Ok::<(), String>(()))
        .sometimes("leads", |servers| servers.shown("leads").any(|term| term.is_some()))
}

fn endings() -> std::process::ExitCode {
    service::test(|_| store::serve(), call).no_clients().run();
    leases().outcome().unwrap();
    leases().explore(1).unwrap();
    leases().mutate().unwrap();
    leases().main()
}
