//! A browser that tests control: Chromium without a window, through its debugging pipe.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::{Value, json};

/// A running browser with one page.
#[derive(Debug)]
pub struct Browser {
    process: Child,
    requests: ChildStdin,
    replies: BufReader<ChildStdout>,
    /// The number of the last request.
    number: u64,
    session: Value,
    problems: Vec<String>,
}

impl Browser {
    /// Starts Chromium, which keeps its profile in `directory`.
    ///
    /// # Panics
    ///
    /// When it is not installed or does not start.
    #[must_use]
    pub fn start(directory: &Path) -> Self {
        // Chromium reads requests from file descriptor 3 and replies to 4.
        let script = "exec chromium \"$@\" 3<&0 4>&1 1>&2";
        let mut command = Command::new("sh");
        command.args(["-c", script, "chromium", "--headless=new", "--no-sandbox", "--disable-gpu"]);
        command.args(["--remote-debugging-pipe", "--window-size=1440,900"]);
        command.arg(format!("--user-data-dir={}", directory.join("profile").display()));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.spawn().expect("there is a shell");
        let requests = process.stdin.take().expect("it is piped");
        let replies = BufReader::new(process.stdout.take().expect("it is piped"));
        let (session, problems) = (Value::Null, Vec::new());
        let mut browser = Self { process, requests, replies, number: 0, session, problems };
        let page = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": page["targetId"], "flatten": true });
        browser.session = browser.call("Target.attachToTarget", attach)["sessionId"].clone();
        browser.call("Runtime.enable", json!({}));
        browser.call("Log.enable", json!({}));
        browser
    }

    /// Opens a file.
    pub fn open(&mut self, file: &Path) {
        let url = format!("file://{}", file.display());
        self.call("Page.navigate", json!({ "url": url }));
    }

    /// Runs the body of an asynchronous function in the page. Returns its result.
    ///
    /// # Panics
    ///
    /// When the script fails.
    pub fn run(&mut self, script: &str) -> Value {
        let expression = format!("(async () => {{ {script} }})()");
        let script =
            json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let reply = self.call("Runtime.evaluate", script);
        assert!(reply["exceptionDetails"].is_null(), "{reply}");
        reply["result"]["value"].clone()
    }

    /// The errors and warnings that the page has caused so far.
    #[must_use]
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Sends a request, and waits for its result.
    fn call(&mut self, method: &str, parameters: Value) -> Value {
        self.number += 1;
        let mut request = json!({ "id": self.number, "method": method, "params": parameters });
        if !self.session.is_null() {
            request["sessionId"] = self.session.clone();
        }
        write!(self.requests, "{request}\0").expect("the browser listens");
        loop {
            let message = self.next();
            if message["id"] == self.number {
                assert!(message["error"].is_null(), "{method}: {message}");
                return message["result"].clone();
            }
            let is_problem = match message["method"].as_str() {
                Some("Runtime.exceptionThrown") => true,
                Some("Runtime.consoleAPICalled") => ["error", "warning", "assert"]
                    .iter()
                    .any(|kind| message["params"]["type"] == *kind),
                Some("Log.entryAdded") => ["error", "warning"]
                    .iter()
                    .any(|level| message["params"]["entry"]["level"] == *level),
                Some(_) | None => false,
            };
            if is_problem {
                self.problems.push(message["params"].to_string());
            }
        }
    }

    fn next(&mut self) -> Value {
        let mut message = Vec::new();
        self.replies.read_until(0, &mut message).expect("the browser replies");
        assert_eq!(message.pop(), Some(0), "chromium has ended: is it installed?");
        serde_json::from_slice(&message).expect("the browser replies in JSON")
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // It may have ended by itself.
        self.process.kill().ok();
        self.process.wait().ok();
    }
}
