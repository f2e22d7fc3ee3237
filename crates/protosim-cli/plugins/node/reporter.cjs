// The protocol with the simulator: each report is one JSON line, answered by `skip` or `run N`.

"use strict";

// Tests may mock any of these, or change the directory.
const { openSync, readSync, writeSync } = require("fs");
const { relative } = require("path");
const { inspect } = require("util");
const { stringify } = JSON;
const { Promise, setImmediate } = globalThis;
const root = process.cwd();

const { wrap } = require("./patch.cjs");
const uses = require("./uses.cjs");

const MAX_TEXT_LENGTH = 50000;
const COLOUR = /\x1b\[[0-9;]*m/g;
const FRAME = /^\s+at /;
const INTERNAL_FRAME = /[ (]node:|\((<anonymous>|index \d+)\)$/;

const answer = Buffer.alloc(64);
const names = new Set();
let channel = null;
let running = null;

function send(report) {
  channel ??= openSync("/dev/assertions", "r+");
  writeSync(channel, `${stringify(report, replaceLoneSurrogates)}\n`);
  const length = readSync(channel, answer, 0, answer.length, null);
  return answer.toString("latin1", 0, length).trim();
}

/** Strict JSON parsers reject half a surrogate pair. */
function replaceLoneSurrogates(_key, value) {
  return typeof value === "string" ? value.replace(/[\ud800-\udfff]/gu, "\ufffd") : value;
}

function uniqueName(file, titles) {
  const plain = [relative(root, file), ...titles].join(" > ");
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

/** Returns whether the test is to run. If so, `finish` must follow. */
function start(file, titles) {
  const test = uniqueName(file, titles);
  if (send({ event: "started", test, file }) === "skip") return false;

  running = { test, errors: [], handlers: uncaughtErrorHandlers() };
  uses.prepare();
  // The machine is forked during this call.
  const seed = Number(send({ event: "ready", test }).slice("run ".length));
  // Two tests must not share a sequence even if they share a seed: random ids would collide.
  uses.start(seed + names.size);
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
  const test = [relative(root, file) || ".", ...titles].join(" > ");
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
});

module.exports = { awaitRejections, blameUncaughtErrors, fail, finish, start };
