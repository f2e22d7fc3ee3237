// Races the requests of tests that start their application in their own Node.js process, as SuperTest
// does.
//
// Every Node.js process of a suite loads these files, so their syntax must suit old versions.

"use strict";

const fs = require("fs");
const http = require("http");
const net = require("net");
const timers = require("timers");
const vm = require("vm");
const { listen, send, sendOrigin, state } = require("./channel.cjs");
const sqlite = require("./sqlite.cjs");

const SERVE_FILE = "/run/protosim/serve";
const PAUSE_MS = 5;

// A longer one might not fit into a line, because JSON may need six bytes for one.
const MAX_MESSAGE = 150000;

const FRAMING_HEADERS = ["connection", "content-length", "transfer-encoding"];

// The limits of test runners are at least this long.
const RUNNER_TIMEOUT_MS = 1000;
const longTimers = new Set();

// Jest runs each file of tests in a context that has its own `Math`.
let latestContext = null;

/** Holds a request back from the application until its body has arrived, without consuming that. */
function interceptRequests() {
  const { emit } = http.Server.prototype;
  http.Server.prototype.emit = function (...event) {
    const [name, request, response] = event;
    const isOwn = name === "request" && /^(::1|(::ffff:)?127\..*)$/.test(request.socket.remoteAddress);
    if (!isOwn || state.isInRequest || state.isServing) return emit.apply(this, event);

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
  state.isInRequest = true;
  response.once("close", () => {
    state.isInRequest = false;
    const parameters = Object.values(request.params || {}).map(String);
    send("response", { message: `HTTP/1.1 ${response.statusCode} \r\n\r\n`, parameters });
  });
  return fs.existsSync(SERVE_FILE);
}

/** The test's own request never gets an answer, so the test waits, and its server keeps listening. */
function serve(host, port) {
  state.isServing = true;
  // The runner would give the test up, and clean the database in the middle of a race.
  longTimers.forEach((timer) => timers.clearTimeout(timer));
  reportOrigins();

  listen((command) => {
    if (command.command === "resume") sqlite.resume(command.connection);
    else if (command.command === "reseed") reseed();
    else forward(command, host, port);
  });
  send("serving");
}

/** The generators were seeded before the fork. They take no new seed, but they can skip numbers. */
function reseed() {
  const device = fs.openSync("/dev/urandom", "r");
  const count = Buffer.alloc(1);
  fs.readSync(device, count);
  fs.closeSync(device);
  const crypto = require("crypto");
  const skip = `for (let n = 0; n <= ${count[0]}; n++) Math.random();`;
  vm.runInThisContext(skip);
  if (latestContext !== null) vm.runInContext(skip, latestContext);
  for (let n = 0; n <= count[0]; n++) {
    crypto.randomBytes(1);
    if (crypto.randomUUID) crypto.randomUUID();
  }
}

function forward({ call, message }, host, port) {
  const chunks = [];
  const socket = net.connect(port, host);
  socket.write(message.replace("\r\n", "\r\nconnection: close\r\n"), "latin1");
  socket.on("data", (chunk) => chunks.push(chunk));
  socket.on("error", () => {});
  socket.on("close", () => send("response", { call, message: Buffer.concat(chunks).toString("latin1") }));
}

/** Any write to a socket may be a statement for a database server. */
function reportOrigins() {
  const { write } = net.Socket.prototype;
  net.Socket.prototype.write = function (...args) {
    sendOrigin();
    return write.apply(this, args);
  };
}

function trackLongTimers() {
  globalThis.setTimeout = new Proxy(setTimeout, {
    apply(original, _, args) {
      const timer = original(...args);
      if (args[1] >= RUNNER_TIMEOUT_MS && !state.isServing) {
        longTimers.forEach((old) => old._destroyed && longTimers.delete(old));
        longTimers.add(timer);
      }
      return timer;
    },
  });
}

function trackContexts() {
  vm.createContext = new Proxy(vm.createContext, {
    apply(original, _, args) {
      latestContext = original(...args);
      return latestContext;
    },
  });
}

interceptRequests();
trackContexts();
trackLongTimers();
sqlite.install();
