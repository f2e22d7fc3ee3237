//! The workload on madsim.

mod workload;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use madsim::runtime::Runtime;
use madsim_tokio::net::{TcpListener, TcpStream};
use madsim_tokio::task::spawn;
use madsim_tokio::time::sleep;
use workload::{HOSTS, LATENCY, PORT, Work, host, measure};

fn address(host: u8) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 10 + host)), PORT)
}

fn simulate(work: Work) {
    let mut config = madsim::Config::default();
    config.net.send_latency = LATENCY / 2..LATENCY;
    let runtime = Runtime::with_seed_and_config(1, config);
    let hosts = (0..HOSTS).map(|me| {
        let node = runtime.create_node().ip(address(me).ip()).build();
        node.spawn(host(me, work))
    });
    let hosts: Vec<_> = hosts.collect();
    runtime.block_on(async {
        for host in hosts {
            host.await.unwrap().unwrap();
        }
    });
}

fn main() {
    measure(simulate);
}
