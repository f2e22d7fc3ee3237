//! The executable of a test on a simulated machine: how it is started, and what it does there.
//!
//! A closure cannot be sent to another process. So each machine runs the test function again, and an
//! environment variable tells it at which simulation, its [`Turn`], to take which [`Role`].

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::exit,
    reason = "a test finds its role in its process, and the role is all of that process"
)]

use std::fmt::Debug;
use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, Location, catch_unwind};
use std::process::{self, ExitCode};
use std::sync::{Mutex, PoisonError};
use std::thread::ThreadId;
use std::time::Duration;
use std::{env, thread};

use protosim_harness::testing::{Draw, DrawId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::program::Requester;
use super::{Executable, Reply, Server};

const VARIABLE: &str = "PROTOSIM_ROLE";

/// The exit code of a Rust program that panics.
const PANIC_EXIT_CODE: u8 = 101;

const MAIN_STACK_BYTES: usize = 8 << 20;

pub(super) const OTHER_TEST: &str =
    "the test function builds another test on this machine. Does it need `inherit_env`?";

/// The harness then runs one test, and reads no files of the system.
const HARNESS_FLAGS: [&str; 6] =
    ["--exact", "--include-ignored", "--nocapture", "--quiet", "--color=never", "--test-threads=1"];

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Role {
    Server { number: u8, version: usize },
    Client,
}

/// One of the simulations of a test function, which counts them from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Turn {
    pub(super) number: usize,
    /// The line that starts the simulation, by which a machine notices that it has taken another
    /// path.
    line: u32,
}

impl Turn {
    /// The next simulation of this thread. A machine gets to it by skipping the earlier ones, which
    /// is impossible for one that `has_result`.
    #[track_caller]
    pub(super) fn next(has_result: bool) -> Self {
        /// The thread of each simulation so far, and whether it had a result.
        static EARLIER: Mutex<Vec<(ThreadId, bool)>> = Mutex::new(Vec::new());
        let mut earlier = EARLIER.lock().unwrap_or_else(PoisonError::into_inner);
        let me = thread::current().id();
        assert!(
            !earlier.contains(&(me, true)),
            "a test function can simulate no further service after `outcome`, `explore` or \
             `mutate`: move this one into a test of its own",
        );
        let number = earlier.iter().filter(|(thread, _)| *thread == me).count();
        earlier.push((me, has_result));
        Self { number, line: Location::caller().line() }
    }

    /// The executable of this process, which runs this test up to this turn and takes a role.
    pub(super) fn executable(self, role: Role) -> Result<Executable, String> {
        let path = env::current_exe().map_err(|error| format!("cannot find the test: {error}"))?;
        let executable = Executable::new(path).env(VARIABLE, json!([self, role]));
        match thread::current().name() {
            Some("main") => Ok(executable),
            Some(test) => Ok(executable.arg(test).args(HARNESS_FLAGS)),
            None => Err("a service must be simulated on the thread of its test".to_owned()),
        }
    }
}

/// What this process is, if it runs on a simulated machine.
pub(super) fn role() -> Option<(Turn, Role)> {
    serde_json::from_str(&env::var(VARIABLE).ok()?).ok()
}

/// Ends the process as if this were its `main`, so that the harness says nothing more.
fn run(main: impl FnOnce() -> ExitCode) -> ! {
    let code =
        catch_unwind(AssertUnwindSafe(main)).unwrap_or_else(|_| ExitCode::from(PANIC_EXIT_CODE));
    // `ExitCode` does not reveal its number.
    process::exit((0..=u8::MAX).find(|number| ExitCode::from(*number) == code).map_or(1, i32::from))
}

/// Runs a server's `main` and then ends the process. The function gets a stack as large as a main
/// thread's, because the threads of the harness have only a quarter of that.
pub(super) fn server(main: impl FnOnce() -> ExitCode + Send) -> ! {
    thread::scope(|scope| {
        let thread = thread::Builder::new().name("main".to_owned()).stack_size(MAIN_STACK_BYTES);
        thread.spawn_scoped(scope, || -> () { run(main) }).expect("a machine has threads");
    });
    unreachable!("the thread ends the process")
}

/// Performs the requests on the standard input for ever. `call` also gets the text of each.
pub(super) fn client<A, R: Reply<A, M>, M>(
    call: impl Fn(Server, Draw, &str) -> R,
    servers: u8,
    request_timeout: Duration,
) -> !
where
    A: Debug + Eq + Serialize + DeserializeOwned,
{
    run(|| R::serve(&mut Client { call, servers }, request_timeout))
}

/// Speaks the client protocol in `docs/reference/stores.md`.
struct Client<F> {
    call: F,
    servers: u8,
}

#[derive(Deserialize)]
struct Request {
    draw: String,
    server: String,
    value: String,
}

impl<F, R, A> Requester<R, A> for Client<F>
where
    F: Fn(Server, Draw, &str) -> R,
    A: Debug + Eq + Serialize + DeserializeOwned,
{
    fn next(&mut self) -> R {
        let (server, id, text) = next_request().expect("the simulator writes valid requests");
        (self.call)(server, Draw::of(id).among(self.servers), &text)
    }

    fn end(&mut self, outcome: Result<A, String>) {
        report(outcome.map(|answer| {
            let json = serde_json::to_string(&answer).unwrap_or_default();
            // JSON has no difference between `None` and `Some(())`, for example.
            let is_intact = serde_json::from_str::<A>(&json).is_ok_and(|back| back == answer);
            assert!(is_intact, "JSON cannot carry the answer {answer:?}: give it another type");
            json
        }));
    }
}

fn next_request() -> Option<(Server, DrawId, String)> {
    let Request { draw, server, value } =
        serde_json::from_str(&io::stdin().lines().next()?.ok()?).ok()?;
    Some((Server(server.strip_prefix('r')?.parse().ok()?), DrawId::parse(&draw)?, value))
}

fn report(outcome: Result<String, String>) {
    let reply = match outcome {
        Ok(json) => json!({"outcome": "ok", "value": json}),
        Err(error) => json!({"outcome": "unknown", "error": error}),
    };
    // The function may have begun a line.
    io::stdout().write_all(format!("\n{reply}\n").as_bytes()).expect("the simulator reads it");
}
