// The reports to the simulator, and its commands. `docs/internals/plugins.md` describes them.

"use strict";

const fs = require("fs");
const path = require("path");

// The simulator splits longer lines.
const MAX_LINE = 1 << 20;

let device = null;

/** Whether the application is handling a request of a test, and whether this process is a server. */
const state = { isInRequest: false, isServing: false };

function send(kind, fields) {
  try {
    if (device === null) device = fs.openSync("/dev/assertions", "r+");
    fs.writeSync(device, `${JSON.stringify({ web: kind, ...fields })}\n`);
  } catch {
    // On Docker, the device does not exist.
  }
}

/** Calls `handle` for each command, forever. */
function listen(handle) {
  const buffer = Buffer.alloc(MAX_LINE);
  fs.read(device, buffer, 0, MAX_LINE, null, (_, length) => {
    handle(JSON.parse(buffer.toString("utf8", 0, length)));
    listen(handle);
  });
}

/** Reports the application's innermost frame, if the stack has one. */
function sendOrigin() {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 50;
  const frames = new Error().stack.matchAll(/(\/[^\s():]+):(\d+):\d+\)?$/gm);
  Error.stackTraceLimit = limit;
  for (const [, file, line] of frames) {
    if (file.startsWith(`${process.cwd()}/`) && !file.includes("/node_modules/")) {
      const code = fs.readFileSync(file, "utf8").split("\n")[line - 1] || "";
      return send("origin", { location: `${path.relative("", file)}:${line}`, code: code.trim() });
    }
  }
}

module.exports = { listen, send, sendOrigin, state };
