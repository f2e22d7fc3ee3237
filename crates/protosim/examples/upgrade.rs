//! A rolling upgrade: a counter whose new version keeps its file in another format.
//!
//! Both versions read both formats. A server can only return to the old version if the new one
//! still writes the old format.
//!
//! ```text
//! cargo run -p protosim -F tokio --example upgrade -- sweep --seeds 0..100
//! BUG=1 cargo run -p protosim -F tokio --example upgrade -- sweep --seeds 0..100
//! ```

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use protosim::service::{self, Server, Test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// How a version reads and writes the file.
#[derive(Clone, Copy, Debug)]
struct Format {
    read: fn(&str) -> Option<u64>,
    write: fn(u64) -> String,
}

const OLD: Format = Format { read: |text| text.parse().ok(), write: |count| count.to_string() };

fn read_both(text: &str) -> Option<u64> {
    text.strip_prefix("count=").unwrap_or(text).parse().ok()
}

/// The new version, as long as a server may return to the old one.
const NEW: Format = Format { read: read_both, write: OLD.write };

/// The new version with a mistake: it uses its own format at once.
const HASTY: Format = Format { read: read_both, write: |count| format!("count={count}") };

/// Adds the number in each request, and answers with the sum.
async fn serve(format: Format) -> io::Result<()> {
    let mut count = match fs::read_to_string("count") {
        // A file that it cannot read looks like a new one.
        Ok(text) => (format.read)(&text).unwrap_or(0),
        Err(error) if error.kind() == ErrorKind::NotFound => 0,
        Err(error) => return Err(error),
    };
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        // A client that crashes sends nothing.
        let request = timeout(Duration::from_millis(500), stream.read_u8());
        let Ok(Ok(number)) = request.await else { continue };
        count += u64::from(number);
        let mut file = File::create("new-count")?;
        file.write_all((format.write)(count).as_bytes())?;
        file.sync_all()?;
        fs::rename("new-count", "count")?;
        File::open(".")?.sync_all()?;
        stream.write_u64(count).await.ok();
    }
}

async fn call(server: Server, number: u8) -> io::Result<u64> {
    let mut stream = TcpStream::connect(server.port(7000)).await?;
    stream.write_u8(number).await?;
    stream.read_u64().await
}

fn apply(count: &mut u64, number: &u8) -> u64 {
    *count += u64::from(*number);
    *count
}

fn test(new: Format) -> Test {
    service::test_upgrade(|_| serve(OLD), move |_| serve(new), call)
        .operations(|draw| draw.small(0, 3))
        .model(|_| (), apply)
}

#[expect(clippy::disallowed_methods, reason = "the variable is read once")]
fn main() -> ExitCode {
    let has_bug = std::env::var("BUG").is_ok_and(|bug| bug == "1");
    test(if has_bug { HASTY } else { NEW }).inherit_env("BUG").main()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_can_upgrade_and_return() {
        test(NEW).requests(12).seeds(0..6).run();
    }

    #[test_kind::slow]
    fn servers_can_upgrade_under_more_seeds() {
        test(NEW).requests(12).seeds(6..40).run();
    }

    #[test_kind::slow]
    fn format_that_the_old_version_cannot_read_is_found() {
        let test = test(HASTY).requests(12).seeds(0..50).shrink_runs(150);
        let failed = test.outcome().expect_err("the count is lost");
        let shrunk = failed.shrunk.as_ref().expect("a seed fails");
        assert!(shrunk.size.faults <= 3 && shrunk.size.requests <= 4, "{failed}");
    }
}
