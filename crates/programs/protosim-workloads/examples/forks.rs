//! Shows that forks do not change a run: `forks PROTOSIM_TOML SEEDS`.
//!
//! Each seed runs straight through, as in a sweep. Then it runs again, is forked at a drawn moment,
//! and the fork is forked at a later one. All three must end with the hash of the straight run.

use std::error::Error;
use std::io::{self, Write as _};

use protosim_cluster::config::Flags;
use protosim_cluster::scenario::Programs;
use protosim_cluster::{Runner, Simulation};
use protosim_engine::engine::{Seed, Time};
use protosim_engine::format::time;
use protosim_engine::run::Watch;
use protosim_engine::scenario::Overrides;
use protosim_engine::sut::{Runner as _, Search as _};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [file, seeds] = &arguments[..] else {
        return Err("usage: forks PROTOSIM_TOML SEEDS".into());
    };
    let cluster = protosim_config::load(
        file.as_ref(),
        protosim_workloads::REGISTRY,
        Flags { jobs: 1, ..Flags::default() },
    )?;
    let mut runner = Runner::new(&cluster);
    for number in 0..seeds.parse()? {
        let seed = Seed::new(number);
        let mut scenario = cluster.draw(seed, &Overrides::default());
        let (straight, _) = runner.run_with(&scenario, Watch::default());
        Programs::record(&cluster, &mut scenario.cluster);

        let (stream, end) = (&mut seed.stream("forks"), straight.virtual_time.as_ns());
        let first = stream.within(0, end);
        let [first, second] = [first, stream.within(first, end)].map(Time::from_ns);
        let mut original = Simulation::boot(&cluster, &scenario)?;
        original.run_until(first);
        let mut child = original.fork();
        child.run_until(second);
        let grandchild = child.fork();

        let hashes = [original, grandchild, child].map(|copy| copy.finish().trace_hash);
        if hashes != [straight.trace_hash; 3] {
            return Err(format!("seed {number}: {hashes:x?}, not {:x}", straight.trace_hash).into());
        }
        let (first, second) = (time(first), time(second));
        writeln!(
            io::stdout(),
            "seed {number}: forks at {first} and {second} end with {:032x}",
            hashes[0]
        )?;
    }
    Ok(())
}
