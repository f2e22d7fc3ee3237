fn main() -> Result<(), Box<dyn std::error::Error>> {
    let service = protox::compile(["bank.proto"], ["."])?;
    Ok(tonic_prost_build::configure().btree_map(".").compile_fds(service)?)
}
