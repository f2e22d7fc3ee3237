// Finds the npm package whose program this process runs.

"use strict";

const { existsSync, readFileSync, realpathSync } = require("fs");
const { dirname, join, resolve } = require("path");

/** Returns the `directory` and the `version` of the main script's package, if it has this name. */
function runningPackage(name) {
  const path = resolve(process.argv[1]);
  // npm starts a link in `.bin`.
  const script = existsSync(path) ? realpathSync(path) : path;
  for (let directory = dirname(script); directory !== "/"; directory = dirname(directory)) {
    const file = join(directory, "package.json");
    if (!existsSync(file)) continue;
    const manifest = JSON.parse(readFileSync(file, "utf8"));
    // The program `jest` may also come from the package `jest-cli`.
    if ([name, `${name}-cli`].includes(manifest.name)) {
      return { directory, version: manifest.version };
    }
  }
  return {};
}

module.exports = { runningPackage };
