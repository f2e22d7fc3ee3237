//! The `vsr-sim` command.

use vsr_sim::cluster::service::AnyService;

/// Sweeps are much faster than with the allocator of the C library.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    protosim_engine::cli::main(&vsr_sim::system(AnyService::default()))
}
