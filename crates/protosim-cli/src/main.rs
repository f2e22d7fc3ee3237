//! The command `protosim`: simulates the cluster of programs that `protosim.toml` describes.

/// Gives in-process workers a heap that the simulated processes can map.
#[global_allocator]
static ALLOCATOR: protosim_linux::Allocator = protosim_linux::Allocator;

fn main() -> std::process::ExitCode {
    protosim_linux::catch_counter_reads();
    protosim_cli::main()
}
