// The body of a job in a test of a queue. The simulator can make it throw, hang or die.
//
// Call `await run(id)` from the function that your worker runs.

const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

// The simulator answers within this many milliseconds. A job takes two such steps.
const STEP = 50;
const HANG_STEP = 1000;

const print = (line) => fs.writeSync(1, `${line}\n`);

function answer(job) {
  const path = `/run/protosim/job-${job}`;
  return fs.existsSync(path) ? fs.readFileSync(path, "ascii") : "run";
}

/** Does the job with this ID, and prints `done ID`. */
exports.run = async function run(job) {
  print(`protosim-job start ${job}`);
  await sleep(STEP);
  print(`protosim-job ask ${job}`);
  await sleep(STEP);
  while (answer(job) === "hang") {
    print(`protosim-job wait ${job}`);
    await sleep(HANG_STEP);
  }
  if (answer(job) === "kill") process.kill(process.pid, "SIGKILL");
  if (answer(job) === "error") throw new Error(`protosim makes job ${job} fail`);
  print(`done ${job}`);
};
