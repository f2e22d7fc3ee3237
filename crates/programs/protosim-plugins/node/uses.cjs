// Seeds `Math.random`, staggers timers, and observes which sources of nondeterminism a test uses.

"use strict";

const { createHook } = require("async_hooks");

const { Atomics, Error } = globalThis;
const { imul } = Math;

const RUNNER_PACKAGES = [
  "@jest|jest-(circus|cli|each|jasmine2|runner|runtime|util)|expect|source-map(-support)?",
  "@vitest|vitest|vite-node|tinypool",
  "mocha",
].join("|");
const RUNNER = new RegExp(`node_modules/(${RUNNER_PACKAGES})/|node:internal/test_runner/`);
// Under jsdom, the runner's timers pass through it as well.
const PLATFORM = /^node:|\/node_modules\/jsdom\//;
// Types of asynchronous resources. The jobs of `crypto` end in REQUEST.
const THREADED = /^(WORKER|FSREQ|FILEHANDLE|DIRHANDLE|ZLIB|GET\w+REQWRAP|(?!HTTP)\w+REQUEST$)/;

// An extreme value lies within this share of the range. The rest of it is still random, so that an
// ID or a key stays unique.
const EXTREME_SHARE = 1000;

// At most this many timers of a test are staggered, each by a millisecond.
const STAGGERED_MAX = 20;
// Nothing writes to this, so a wait for it lasts until its timeout.
const UNCHANGING = new Int32Array(new SharedArrayBuffer(4));

let uses = null;
let timersToStagger = 0;
// The draw of the running test that takes an extreme value, until it is made.
let extremeDraw = null;
let liveWorkers = 0;
let randomState = (Math.random() * 2 ** 32) | 0;

/** Whether only the runner's code led to this call of `callee`. In doubt, it was the test. */
function isCalledByRunner(callee) {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Error.prepareStackTrace = (_error, frames) => frames;
  Error.stackTraceLimit = 12;
  const trace = {};
  Error.captureStackTrace(trace, callee);
  const frames = trace.stack;
  Error.prepareStackTrace = prepareStackTrace;
  Error.stackTraceLimit = stackTraceLimit;

  // V8 is formatting another stack: source maps are sorted with random pivots.
  if (typeof frames === "string") return true;
  const files = frames.map((frame) => frame.getFileName()).filter(Boolean);
  return (
    files.some(isRunnerCode) && files.every((file) => isRunnerCode(file) || PLATFORM.test(file))
  );
}

function isRunnerCode(location) {
  return RUNNER.test(location) || location.includes(`${__dirname}/`);
}

function note(source, callee) {
  if (uses === null || uses[source]) return;
  if (!isCalledByRunner(callee)) uses[source] = true;
}

/** Mulberry32. V8's generator cannot be seeded again, so all forks would share its sequence. */
function random() {
  note("randomness", random);
  randomState = (randomState + 0x6d2b79f5) | 0;
  let bits = imul(randomState ^ (randomState >>> 15), randomState | 1);
  bits ^= bits + imul(bits ^ (bits >>> 7), bits | 61);
  const value = ((bits ^ (bits >>> 14)) >>> 0) / 2 ** 32;

  if (extremeDraw === null || isCalledByRunner(random) || extremeDraw.after-- > 0) return value;
  const offset = extremeDraw.isHigh ? EXTREME_SHARE - 1 : 0;
  extremeDraw = null;
  return (value + offset) / EXTREME_SHARE;
}

/** Takes over `random` in the `Math` of one context, unless the project has done so. */
function replaceRandom(math) {
  if (String(math.random) === "function random() { [native code] }") math.random = random;
}

/** Lets the clock tick. Node.js reads it for a new timer just after it has called the hook. */
function staggerTimer() {
  if (timersToStagger === 0 || isCalledByRunner(onResource)) return;
  timersToStagger--;
  Atomics.wait(UNCHANGING, 0, 0, 1);
}

function onResource(_id, type) {
  if (type === "PROMISE") return;
  if (type === "Timeout") {
    note("timers", onResource);
    staggerTimer();
  }
  if (THREADED.test(type)) note("threads", onResource);
}

const hook = createHook({ init: onResource });

/** The slow part of `start`, to be done before the snapshot. */
function prepare() {
  hook.enable();
  isCalledByRunner(prepare);
}

function start(seed, extreme, staggersTimers) {
  timersToStagger = staggersTimers ? STAGGERED_MAX : 0;
  randomState = seed | 0;
  extremeDraw = extreme;
  // A test can talk to a worker from a `beforeAll` hook without creating any resource.
  uses = { threads: liveWorkers > 0, timers: false };
}

function stop() {
  const observed = uses;
  uses = null;
  extremeDraw = null;
  timersToStagger = 0;
  return observed;
}

replaceRandom(Math);
process.on("worker", (worker) => {
  liveWorkers++;
  worker.once("exit", () => liveWorkers--);
});

module.exports = { isRunnerCode, prepare, replaceRandom, start, stop };
