//! The workload on protosim-tokio, with all checks of a test.

mod workload;

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use protosim::{Profile, Span};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn;
use tokio::time::sleep;
use workload::{HOSTS, LATENCY, PORT, Work, host, measure};

fn address(host: u8) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 10 + host)), PORT)
}

fn simulate(work: Work) {
    let latency_ms = u64::try_from(LATENCY.as_millis()).unwrap();
    let latency = Span::from_ms(latency_ms);
    // A connection takes two trips more than its messages. Time without work costs nothing.
    let trips = work.connections * (work.messages + 2) * 3;
    let end = Span::from_secs(work.idle.as_secs() + 1).plus(latency.times(trips));
    protosim_tokio::test(
        move |machine| async move {
            host(machine.number(), work).await.unwrap();
            std::future::pending::<()>().await;
        },
        |_, (): ()| async { Ok::<(), Infallible>(()) },
    )
    .no_clients()
    .eventually("the work is done", end, |_| Ok::<(), Infallible>(()))
    .servers(HOSTS)
    .profile(Profile::Calm)
    .latency_max(latency)
    .seeds(1..2)
    .run();
}

fn main() {
    measure(simulate);
}
