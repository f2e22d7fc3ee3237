// Tests use the ID of their worker to avoid clashes, so a neighbor needs another one.

"use strict";

const VARIABLES = [
  "JEST_WORKER_ID",
  "MOCHA_WORKER_ID",
  "NODE_TEST_WORKER_ID",
  "VITEST_POOL_ID",
  "VITEST_WORKER_ID",
];

// The selected test has the first worker, but Vitest also counts one for each earlier file.
const OTHER_IDS = { VITEST_WORKER_ID: "1000" };
const SECOND_ID = "2";

/** Replaces the IDs in the environment, including those that the runner will set later. */
function renameWorker() {
  const rename = (name, value) => (VARIABLES.includes(name) ? (OTHER_IDS[name] ?? SECOND_ID) : value);
  process.env = new Proxy(process.env, {
    set: (variables, name, value) => Reflect.set(variables, name, rename(name, value)),
  });
  for (const name of VARIABLES.filter((name) => name in process.env)) process.env[name] = "";
}

module.exports = { renameWorker };
