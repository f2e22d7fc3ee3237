// Loaded into every Node.js process by `NODE_OPTIONS=--require`. Picks the test runner's plugin.

"use strict";

const { hello } = require("./channel.cjs");
const { runningPackage } = require("./package.cjs");

// Inherited: "vitest" below Vitest's main process, and "tests" below a process that runs tests.
const PARENT = "PROTOSIM_NODE_PARENT";

// The user has been told that these are not run.
const LINTERS = process.env.PROTOSIM_NODE_LINTERS?.split(" ") ?? [];

/** Keeps what the tests spawn from reporting, even if it is a test runner itself. */
function silenceChildren() {
  process.env[PARENT] = "tests";
}

/** npm starts a link in `.bin`, and pnpm the script itself. */
function packageOf(script) {
  return /.*\/node_modules\/(?:\.bin\/)?([^/]+)/.exec(script)?.[1];
}

let addedOptions = { start: 0, count: 0 };

/** The last value of an option wins, also over the configuration file. */
function addMochaOptions(version) {
  const options = ["--require", require.resolve("./mocha.cjs")];
  // Older versions would reject these.
  if (Number.parseInt(version, 10) >= 8) {
    // Mocha would take `--no-watch` for an option of Node, and start a second process for it.
    options.push("--no-fail-zero", "--no-parallel", "--watch=false");
  }
  const end = process.argv.indexOf("--");
  const start = end < 0 ? process.argv.length : end;
  process.argv.splice(start, 0, ...options);
  addedOptions = { start, count: options.length };
}

/** Tests may parse `process.argv` too. Mocha has read it by the time that it loads the plugin. */
function removeMochaOptions() {
  process.argv.splice(addedOptions.start, addedOptions.count);
}

function register() {
  if (process.env[PARENT] === "tests") return;
  if (process.env.PROTOSIM_NEIGHBOR) require("./worker.cjs").renameWorker();
  if (process.env[PARENT] === "vitest") {
    require("./vitest.cjs").installInWorker(silenceChildren);
    return;
  }

  const script = process.argv[1] ?? "";
  if (process.env.NODE_TEST_CONTEXT) {
    silenceChildren();
    require("./node_test.cjs").install();
  } else if (process.execArgv.includes("--test")) {
    hello("node --test", process.versions.node);
    // This process only starts one child for each file, and has to do so one at a time.
    require("./node_test.cjs").install();
  } else if (/\/borp(\.js)?$/.test(script)) {
    hello("borp", runningPackage("borp").version);
    require("./node_test.cjs").install();
  } else if (/\/jest(\.js)?$/.test(script)) {
    hello("Jest", runningPackage("jest").version);
    require("./jest.cjs").install(silenceChildren);
  } else if (/\/_?mocha(\.js)?$/.test(script)) {
    const { version } = runningPackage("mocha");
    hello("Mocha", version);
    // Before version 6, `mocha` only starts `_mocha`, which gets the options itself.
    if (Number.parseInt(version, 10) < 6 && !script.endsWith("/_mocha")) return;
    // A script of the project may have the same name, and other options.
    if (version !== undefined) addMochaOptions(version);
  } else if (/\/vitest(\.mjs|\/dist\/cli\.js)?$/.test(script)) {
    hello("Vitest", runningPackage("vitest").version);
    process.env[PARENT] = "vitest";
    require("./vitest.cjs").rewriteArguments();
  } else if (LINTERS.includes(packageOf(script))) {
    process.exit(0);
  }
}

register();

module.exports = { removeMochaOptions, silenceChildren };
