// Loaded into every Node.js process by `NODE_OPTIONS=--require`. Picks the test runner's plugin.

"use strict";

// Inherited: "vitest" below Vitest's main process, and "tests" below a process that runs tests.
const PARENT = "PROTOSIM_NODE_PARENT";

/** Keeps what the tests spawn from reporting, even if it is a test runner itself. */
function silenceChildren() {
  process.env[PARENT] = "tests";
}

function register() {
  if (process.env[PARENT] === "tests") return;
  if (process.env[PARENT] === "vitest") {
    require("./vitest.cjs").installInWorker(silenceChildren);
    return;
  }

  const script = process.argv[1] ?? "";
  if (process.env.NODE_TEST_CONTEXT) {
    silenceChildren();
    require("./node_test.cjs").install();
  } else if (process.execArgv.includes("--test") || /\/borp(\.js)?$/.test(script)) {
    // This process only starts one child for each file, and has to do so one at a time.
    require("./node_test.cjs").install();
  } else if (/\/jest(\.js)?$/.test(script)) {
    require("./jest.cjs").install(silenceChildren);
  } else if (/\/(_?mocha|mocha\/lib\/cli(\/cli)?)(\.js)?$/.test(script)) {
    require("./mocha.cjs").install(silenceChildren);
  } else if (/\/vitest(\.mjs|\/dist\/cli\.js)?$/.test(script)) {
    process.env[PARENT] = "vitest";
    require("./vitest.cjs").rewriteArguments();
  }
}

register();
