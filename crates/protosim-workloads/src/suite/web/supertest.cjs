// Races the requests of tests that start their application in their own Node.js process, as SuperTest
// does. It speaks the protocol of `in_process.rs` in protosim-traffic.
//
// Every Node.js process of a suite loads this file, so its syntax must suit old versions.

"use strict";

const fs = require("fs");
const http = require("http");
const net = require("net");
const path = require("path");
const timers = require("timers");

const SERVE_FILE = "/run/protosim/serve";
const PAUSE_MS = 5;

// The simulator splits longer lines than these, and JSON may need six bytes for one.
const MAX_LINE = 1 << 20;
const MAX_MESSAGE = 150000;

const FRAMING_HEADERS = ["connection", "content-length", "transfer-encoding"];

// The limits of test runners are at least this long.
const RUNNER_TIMEOUT_MS = 1000;
const longTimers = new Set();

let device = null;
let isInRequest = false;
let isServing = false;

function send(kind, fields) {
  try {
    if (device === null) device = fs.openSync("/dev/assertions", "r+");
    fs.writeSync(device, `${JSON.stringify({ web: kind, ...fields })}\n`);
  } catch {
    // On Docker, the device does not exist.
  }
}

/** Holds a request back from the application until its body has arrived, without consuming that. */
function interceptRequests() {
  const { emit } = http.Server.prototype;
  http.Server.prototype.emit = function (...event) {
    const [name, request, response] = event;
    const isOwn = name === "request" && /^(::1|(::ffff:)?127\..*)$/.test(request.socket.remoteAddress);
    if (!isOwn || isInRequest || isServing) return emit.apply(this, event);

    const chunks = [];
    const { push } = request;
    request.push = (chunk) => {
      push.call(request, chunk);
      if (chunk !== null) {
        chunks.push(chunk);
      } else if (beginRequest(request, Buffer.concat(chunks), response)) {
        serve(request.socket.localAddress, request.socket.localPort);
      } else {
        emit.apply(this, event);
      }
      return true;
    };
    return true;
  };
}

/** Reports a test's request. Returns whether this process must become a server instead. */
function beginRequest(request, body, response) {
  const headers = Object.entries(request.headers).filter(([name]) => !FRAMING_HEADERS.includes(name));
  const lines = [...headers, ["content-length", body.length]].map((pair) => pair.join(": "));
  const message = [`${request.method} ${request.url} HTTP/1.1`, ...lines, "", body.toString("latin1")].join("\r\n");
  if (message.length > MAX_MESSAGE) {
    send("problem", { reason: `requests of more than ${MAX_MESSAGE.toLocaleString("en-US")} bytes` });
    return false;
  }
  send("request", { message });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
  isInRequest = true;
  response.once("close", () => {
    isInRequest = false;
    const parameters = Object.values(request.params || {}).map(String);
    send("response", { message: `HTTP/1.1 ${response.statusCode} \r\n\r\n`, parameters });
  });
  return fs.existsSync(SERVE_FILE);
}

/** The test's own request never gets an answer, so the test waits, and its server keeps listening. */
function serve(host, port) {
  isServing = true;
  // The runner would give the test up, and clean the database in the middle of a race.
  longTimers.forEach((timer) => timers.clearTimeout(timer));
  reportOrigins();

  const buffer = Buffer.alloc(MAX_LINE);
  const readCommand = () => fs.read(device, buffer, 0, MAX_LINE, null, (_, length) => {
    forward(JSON.parse(buffer.toString("utf8", 0, length)), host, port);
    readCommand();
  });
  readCommand();
  send("serving");
}

function forward({ call, message }, host, port) {
  const chunks = [];
  const socket = net.connect(port, host);
  socket.write(message.replace("\r\n", "\r\nconnection: close\r\n"), "latin1");
  socket.on("data", (chunk) => chunks.push(chunk));
  socket.on("error", () => {});
  socket.on("close", () => send("response", { call, message: Buffer.concat(chunks).toString("latin1") }));
}

/** Before each write to a database, reports the application's innermost frame, if the stack has one. */
function reportOrigins() {
  const { write } = net.Socket.prototype;
  net.Socket.prototype.write = function (...args) {
    const limit = Error.stackTraceLimit;
    Error.stackTraceLimit = 50;
    const frames = new Error().stack.matchAll(/(\/[^\s():]+):(\d+):\d+\)?$/gm);
    Error.stackTraceLimit = limit;
    for (const [, file, line] of frames) {
      if (file.startsWith(`${process.cwd()}/`) && !file.includes("/node_modules/")) {
        const code = fs.readFileSync(file, "utf8").split("\n")[line - 1] || "";
        send("origin", { location: `${path.relative("", file)}:${line}`, code: code.trim() });
        break;
      }
    }
    return write.apply(this, args);
  };
}

function trackLongTimers() {
  globalThis.setTimeout = new Proxy(setTimeout, {
    apply(original, _, args) {
      const timer = original(...args);
      if (args[1] >= RUNNER_TIMEOUT_MS && !isServing) {
        longTimers.forEach((old) => old._destroyed && longTimers.delete(old));
        longTimers.add(timer);
      }
      return timer;
    },
  });
}

interceptRequests();
trackLongTimers();
