//! The `vsr-sim` command.

use vsr_sim::cluster::service::AnyService;

/// With the allocator of glibc, a sweep takes about a tenth longer.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    protosim_harness::cli::main(&vsr_sim::system(AnyService::default()))
}
