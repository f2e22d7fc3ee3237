//! The parts of this executable that run inside containers, so that nothing has to be pulled.
//!
//! - `relay` does what needs root. It passes the frames of the project's bridges to the main
//!   process and back, and copies bind mounts with their owners. It exits with the main process.
//! - `control` passes the requests to `PROTOSIM_URL` on to the main process.
//! - `suite` runs a suite that has no image, and gives it the published ports on `localhost`.

use std::fs::{self, File};
use std::io::{self, Read, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Command;
use std::thread;
use std::time::Duration;

use protosim_linux::packet_socket;

/// The first argument of the executable, which selects this module.
pub const COMMAND: &str = "__docker-helper";

/// Where containers find the executable.
pub(crate) const EXECUTABLE: &str = "/protosim";

/// Where the relay has the project's temporary directory, and the originals of the bind mounts.
pub(crate) const SCRATCH: &str = "/scratch";
pub(crate) const ORIGINALS: &str = "/originals";

/// The names in that temporary directory.
pub(crate) const SOCKET: &str = "socket";
pub(crate) const CONTROL_SOCKET: &str = "control";
pub(crate) const COPIES: &str = "copies";

/// With segmentation offload, a frame has up to 64 KiB and its headers.
const MAX_FRAME: usize = 1 << 17;

/// Runs the helper with the arguments after [`COMMAND`]. Returns its exit code.
///
/// # Errors
///
/// If it does not run in a container that this crate has made.
pub fn main(arguments: &[String]) -> io::Result<u8> {
    match arguments {
        [role, bridges @ ..] if role == "relay" => relay(bridges).map(|()| 0),
        [role, ports, program, rest @ ..] if role == "suite" => suite(ports, program, rest),
        [role] if role == "control" => control().map(|()| 0),
        _ => Err(io::ErrorKind::InvalidInput.into()),
    }
}

pub(crate) fn write_frame(mut stream: &UnixStream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(&[&bytes.len().to_ne_bytes(), bytes].concat())
}

pub(crate) fn read_frame(mut stream: impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; size_of::<usize>()];
    stream.read_exact(&mut length)?;
    let mut bytes = vec![0; usize::from_ne_bytes(length)];
    stream.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Makes one connection for each bridge, and a last one for requests. Each request asks for fresh
/// copies. Its reply is an error message, or empty.
fn relay(bridges: &[String]) -> io::Result<()> {
    let connect = || UnixStream::connect(format!("{SCRATCH}/{SOCKET}"));
    for bridge in bridges {
        relay_bridge(packet_socket::open(bridge)?, connect()?)?;
    }

    let control = connect()?;
    let copies = format!("{SCRATCH}/{COPIES}");
    while read_frame(&control).is_ok() {
        fs::remove_dir_all(&copies).ok();
        let Ok(error) = copy_originals(&copies, &control) else { break };
        write_frame(&control, &error).ok();
    }
    fs::remove_dir_all(&copies)
}

/// Returns the error message of `cp`. Fails at once if the main process closes its connection.
fn copy_originals(copies: &str, mut control: &UnixStream) -> io::Result<Vec<u8>> {
    const ERRORS: &str = "/tmp/errors";
    let mut copy =
        Command::new("cp").args(["-a", ORIGINALS, copies]).stderr(File::create(ERRORS)?).spawn()?;
    control.set_read_timeout(Some(Duration::from_millis(20)))?;
    while copy.try_wait()?.is_none() {
        if control.read(&mut [0]).is_ok_and(|length| length == 0) {
            copy.kill().and_then(|()| copy.wait())?;
            return Err(io::ErrorKind::Interrupted.into());
        }
    }
    control.set_read_timeout(None)?;
    if copy.wait()?.success() { Ok(Vec::new()) } else { fs::read(ERRORS) }
}

fn relay_bridge(mut bridge: File, main: UnixStream) -> io::Result<()> {
    let mut to_bridge = bridge.try_clone()?;
    let from_main = main.try_clone()?;
    thread::spawn(move || {
        while let Ok(frame) = read_frame(&from_main) {
            // The receiver may be gone.
            to_bridge.write_all(&frame).ok();
        }
    });
    thread::spawn(move || {
        let mut buffer = vec![0; MAX_FRAME];
        loop {
            // An error concerns one frame, or a moment at which the bridge was down.
            let Ok(length) = bridge.read(&mut buffer) else { continue };
            if write_frame(&main, &buffer[..length]).is_err() {
                return;
            }
        }
    });
    Ok(())
}

fn control() -> io::Result<()> {
    for client in TcpListener::bind("0.0.0.0:80")?.incoming().flatten() {
        let main = UnixStream::connect(format!("{SCRATCH}/{CONTROL_SOCKET}"))?;
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &client, &mut &main));
            io::copy(&mut &main, &mut &client).ok();
            client.shutdown(Shutdown::Both).ok();
        });
    }
    Ok(())
}

/// `ports` is a list such as `8080=web:80,5432=db:5432`.
fn suite(ports: &str, program: &str, arguments: &[String]) -> io::Result<u8> {
    for (published, target) in ports.split(',').filter_map(|port| port.split_once('=')) {
        let listener = TcpListener::bind(format!("[::]:{published}"))
            .or_else(|_| TcpListener::bind(format!("0.0.0.0:{published}")))?;
        let target = target.to_owned();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let target = target.clone();
                thread::spawn(move || proxy(&client, &target));
            }
        });
    }

    let status = Command::new(program).args(arguments).status()?;
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0));
    Ok(u8::try_from(code).unwrap_or(u8::MAX))
}

/// Like Docker's own proxy, it accepts a connection before it knows whether the container does.
fn proxy(client: &TcpStream, target: &str) -> io::Result<()> {
    let server = TcpStream::connect(target)?;
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        to.set_nodelay(true).ok();
        let result = io::copy(&mut from, &mut to);
        to.shutdown(if result.is_ok() { Shutdown::Write } else { Shutdown::Both }).ok();
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(client, &server));
        copy(&server, client);
    });
    Ok(())
}
