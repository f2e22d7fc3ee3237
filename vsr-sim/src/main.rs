//! The `vsr-sim` command.

use vsr_sim::cluster::service::AnyService;

fn main() -> std::process::ExitCode {
    protosim_engine::cli::main(&vsr_sim::system(AnyService::default()))
}
