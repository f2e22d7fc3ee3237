// The protocol with the simulator: see `docs/internals/plugins.md`.

"use strict";

// Tests may mock any of these, or change the directory.
const { readFileSync } = require("fs");
const { relative } = require("path");
const { inspect } = require("util");
const { parse } = JSON;
const { Promise, setImmediate } = globalThis;
const root = process.cwd();

const { send } = require("./channel.cjs");
const { Order, SEPARATOR } = require("./order.cjs");
const { wrap } = require("./patch.cjs");
const uses = require("./uses.cjs");

const RESUME_FILE = "/run/protosim/resume";
const MAX_TEXT_LENGTH = 50000;
const COLOUR = /\x1b\[[0-9;]*m/g;
const FRAME = /^\s+at /;
const INTERNAL_FRAME = /[ (]node:|\((<anonymous>|index \d+)\)$/;

const names = new Set();
const decisions = new WeakMap();
let running = null;
let order;
// The test that the simulator expects next, until it is running.
let announced = null;
let hasRunAny = false;
let hasSkipped = false;

/** Returns the `Order` of this run, or null. Runs of several tests are forked in the first call. */
function collected() {
  if (order === undefined) {
    const hasOrder = send({ event: "collected" }) === "order";
    order = hasOrder ? new Order(parse(readFileSync(RESUME_FILE, "utf8"))) : null;
  }
  return order;
}

/** Whether it is already known that no test of this file will run. */
function omits(file) {
  return Boolean(order) && !order.reaches(nameOf(file, []));
}

/** Whether the simulator has left the suite as it is, so far. */
function runsAll() {
  return !collected() && !hasSkipped;
}

function nameOf(file, titles) {
  return [relative(root, file) || ".", ...titles].join(SEPARATOR);
}

function uniqueName(file, titles) {
  const plain = nameOf(file, titles);
  let name = plain;
  for (let count = 2; names.has(name); count++) name = `${plain} #${count}`;
  names.add(name);
  return name;
}

function formatError(error) {
  if (typeof error === "string") return `Error: ${error}`;
  if (typeof error?.message !== "string") return `Error: thrown: ${inspect(error)}`;
  // The head of a stack is stale if the message was set later, as runners do for timeouts.
  const stack = String(error.stack).replace(error.message, "");
  const frames = stack.split("\n").filter((line) => FRAME.test(line));
  // Jest moves the frames of a failed `assert` into the message.
  const message = `${error.name || "Error"}: ${error.message}`.replace(COLOUR, "").split("\n");
  return [...message, ...frames].filter((line) => !isForeignFrame(line)).join("\n");
}

function isForeignFrame(line) {
  return FRAME.test(line) && (INTERNAL_FRAME.test(line) || uses.isRunnerCode(line));
}

function formatErrors(errors) {
  const texts = new Set(errors.map(formatError));
  return [...texts].join("\n\n").replace(COLOUR, "").slice(0, MAX_TEXT_LENGTH);
}

/**
 * Whether a test is to run. Plugins may ask ahead, in the order of execution, to save the hooks of
 * groups without such a test. `key` is the runner's object for it.
 */
function wants(key, file, titles) {
  if (!decisions.has(key)) {
    const test = uniqueName(file, titles);
    const isWanted = collected() ? order.tests.has(test) : hasRunAny || announce(test, file);
    decisions.set(key, { test, isWanted });
  }
  return decisions.get(key).isWanted;
}

/** Returns false if the simulator skips this test. It does so only before the first that runs. */
function announce(test, file) {
  if (announced === test) return true;
  abandonAnnounced();
  if (send({ event: "started", test, file }) === "skip") {
    hasSkipped = true;
    return false;
  }
  announced = test;
  hasRunAny = true;
  return true;
}

/** A hook of its group has failed, or has skipped it. */
function abandonAnnounced() {
  if (announced !== null) send({ event: "skipped", test: announced });
  announced = null;
}

/** Returns whether the test is to run. If so, `finish` must follow. */
function start(key, file, titles) {
  if (!wants(key, file, titles)) return false;
  const { test } = decisions.get(key);
  announce(test, file);
  announced = null;

  running = { test, errors: [], handlers: uncaughtErrorHandlers() };
  uses.prepare();
  // The machine is forked during this call.
  const words = send({ event: "ready", test }).trim().split(" ");
  const [, seed, side, after] = words;
  const extreme = after === undefined ? null : { isHigh: side === "high", after: Number(after) };
  uses.start(Number(seed), extreme, words.includes("staggered"));
  return true;
}

/** Reports the running test, if there is one. Any error makes it a failure. */
function finish({ errors = [], skipped = false } = {}) {
  if (running === null) return;
  const report = { event: skipped ? "skipped" : "passed", test: running.test, uses: uses.stop() };
  const allErrors = [...running.errors, ...errors];
  running = null;
  if (allErrors.length > 0) report.event = "failed";
  send({ ...report, text: formatErrors(allErrors) });
}

/** Fails the running test, or else the given file or suite. */
function fail(file, titles, errors) {
  if (errors.length === 0) return;
  if (running !== null) {
    running.errors.push(...errors);
    return;
  }
  const test = nameOf(file, titles);
  send({ event: "failed", test, file, text: formatErrors(errors) });
}

function uncaughtErrorHandlers() {
  const events = ["uncaughtException", "unhandledRejection"];
  return new Map(events.map((event) => [event, process.listeners(event)[0]]));
}

/** For runners in which an uncaught error fails the run, but not always a test. */
function blameUncaughtErrors() {
  // A listener of ours would make Vitest believe that the user handles these errors.
  wrap(process, "emit", (emit, event, ...args) => {
    const runnerHandler = running?.handlers.get(event);
    if (runnerHandler && process.listeners(event).every((handler) => handler === runnerHandler)) {
      running.errors.push(args[0]);
    }
    return emit(event, ...args);
  });
}

/** Node.js announces unhandled rejections only once there are no more microtasks. */
function awaitRejections() {
  return new Promise((resolve) => setImmediate(resolve));
}

process.on("exit", (code) => {
  finish({ errors: [`the process exited with code ${code} during the test`] });
  abandonAnnounced();
});

module.exports = {
  abandonAnnounced,
  awaitRejections,
  blameUncaughtErrors,
  collected,
  fail,
  finish,
  nameOf,
  omits,
  runsAll,
  start,
  wants,
};
