// The device through which the plugins talk to the simulator.
//
// Unlike `reporter.cjs`, this file changes nothing in the process that loads it.

"use strict";

// Tests may mock any of these.
const { openSync, readSync, writeSync } = require("fs");
const { stringify } = JSON;

const answer = Buffer.alloc(64);
let device = null;

function write(report) {
  device ??= openSync("/dev/assertions", "r+");
  writeSync(device, `${stringify(report, replaceLoneSurrogates)}\n`);
}

/** Strict JSON parsers reject half a surrogate pair. */
function replaceLoneSurrogates(_key, value) {
  return typeof value === "string" ? value.replace(/[\ud800-\udfff]/gu, "\ufffd") : value;
}

/** Sends a report, and returns the simulator's answer. */
function send(report) {
  write(report);
  const length = readSync(device, answer, 0, answer.length, null);
  return answer.toString("latin1", 0, length).trim();
}

/** Names the test runner, before any attempt to hook it. */
function hello(runner, version) {
  write({ event: "hello", runner, version });
}

/** Says that the runner lacks something that its plugin needs, and so runs without the plugin. */
function unsupported(runner, version) {
  write({ event: "unsupported", runner, version });
}

module.exports = { hello, send, unsupported };
