//! The workload on turmoil.

mod workload;

use std::time::Duration;

use tokio::task::spawn;
use tokio::time::sleep;
use turmoil::net::{TcpListener, TcpStream};
use workload::{HOSTS, LATENCY, PORT, Work, host, measure};

fn address(host: u8) -> (String, u16) {
    (format!("h{host}"), PORT)
}

fn simulate(work: Work) {
    let mut simulation = turmoil::Builder::new()
        .simulation_duration(Duration::from_secs(1_000_000))
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .rng_seed(1)
        .build();
    for me in 0..HOSTS {
        simulation.client(format!("h{me}"), async move { Ok(host(me, work).await?) });
    }
    simulation.run().unwrap();
}

fn main() {
    measure(simulate);
}
