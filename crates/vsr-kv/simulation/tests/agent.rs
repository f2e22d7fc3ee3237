//! The agent as a real process.

use std::error::Error;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::thread;
use std::time::Duration;

/// A late copy of `rm -rf` would destroy a disk, and the run would blame the server.
#[test]
fn completed_order_is_not_obeyed_again_after_a_restart() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("agent.json"), r#"{"unit":null,"last":[0,{"Ok":""}]}"#)?;
    let ports = test_ports::Ports::reserve()?;
    let orders = [(2, "1"), (2, "1"), (1, "1"), (3, "2")];
    for ((number, lines), port) in orders.into_iter().zip(ports.numbers()) {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let mut agent = Command::new(env!("CARGO_BIN_EXE_vsr-operator"));
        agent.args(["agent", &address.to_string(), "vsr-kv", "kv:7379"]).current_dir(&directory);
        let mut agent = agent.spawn()?;
        let mut stream = loop {
            match TcpStream::connect(address) {
                Err(_) if agent.try_wait()?.is_none() => thread::sleep(Duration::from_millis(5)),
                stream => break stream?,
            }
        };
        writeln!(stream, r#"{{"Order":[{number},{{"Run":"echo >>lines; wc -l <lines"}}]}}"#)?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply)?;
        agent.kill()?;
        agent.wait()?;
        assert_eq!(reply, format!(r#"{{"Ok":"{lines}"}}"#));
    }
    Ok(())
}
