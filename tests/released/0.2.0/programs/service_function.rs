//! A service whose server is a function, as in docs/reference/rust.md. It never syncs its file.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};

use protosim::service::{self, Server, Test};

/// Writes a number, or reads it.
type Operation = Option<u64>;

fn serve() -> io::Result<()> {
    for stream in TcpListener::bind("0.0.0.0:7000")?.incoming() {
        let mut stream = stream?;
        let mut request = [0; 8];
        if stream.read_exact(&mut request).is_err() {
            continue;
        }
        if request != [0; 8] {
            std::fs::write("next", request)?;
            std::fs::rename("next", "value")?;
        }
        let mut value = std::fs::read("value").unwrap_or_default();
        value.resize(8, 0);
        stream.write_all(&value).ok();
    }
    Ok(())
}

fn call(server: Server, operation: Operation) -> io::Result<u64> {
    let mut stream = TcpStream::connect(server.port(7000))?;
    stream.write_all(&operation.unwrap_or(0).to_le_bytes())?;
    let mut answer = [0; 8];
    stream.read_exact(&mut answer)?;
    Ok(u64::from_le_bytes(answer))
}

fn apply(value: &mut u64, operation: &Operation) -> u64 {
    *value = operation.unwrap_or(*value);
    *value
}

pub fn test() -> Test {
    service::test(|_| serve(), call)
        .operations(|draw| draw.chance_ppm(500_000).then(|| draw.unique()))
        .model(|_| (), apply)
}
