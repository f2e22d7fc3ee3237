//! The command `protosim`: simulates the cluster of programs that `protosim.toml` describes.

#[global_allocator]
static ALLOCATOR: protosim_linux::Allocator = protosim_linux::Allocator;

fn main() -> std::process::ExitCode {
    protosim_linux::catch_counter_reads();
    protosim_cli::main()
}
