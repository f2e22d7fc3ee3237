// Reports the statements of the package `sqlite3`, and lets the simulator delay them.
//
// Requests usually share one connection, so a hold within SQLite would stop them all.

"use strict";

const path = require("path");
const { send, sendOrigin, state } = require("./channel.cjs");

const MAX_SQL = 20000;

// For each statement that waits for the simulator, the function that executes it.
const paused = new Map();

// The number of each connection that is in a transaction. Any other statement gets its own.
const transactions = new WeakMap();
let lastNumber = 0;

/** Jest loads the package's JavaScript itself, but its native part always comes through here. */
function install() {
  const { dlopen } = process;
  process.dlopen = function (module, file, ...rest) {
    dlopen.call(this, module, file, ...rest);
    if (file.endsWith("/node_sqlite3.node")) {
      ["all", "get", "run"].forEach((name) => wrapOnceDefined(module.exports.Database.prototype, name));
    }
  };
}

function wrapOnceDefined(prototype, name) {
  let method;
  const set = (original) => (method = reporting(original));
  Object.defineProperty(prototype, name, { configurable: true, get: () => method, set });
}

function reporting(original) {
  return function (text, ...args) {
    if (!state.isInRequest && !state.isServing) return original.call(this, text, ...args);
    const connection = transactions.get(this) || ++lastNumber;
    if (/^\s*BEGIN/i.test(text)) transactions.set(this, connection);
    if (/^\s*(COMMIT|END|ROLLBACK)\s*;?\s*$/i.test(text)) transactions.delete(this);
    const statement = { connection, file: path.resolve(this.filename), sql: bind(text, args).slice(0, MAX_SQL) };
    if (!state.isServing) {
      send("statement", statement);
      return original.call(this, text, ...args);
    }

    const callback = typeof args[args.length - 1] === "function" ? args.pop() : null;
    function done(error, ...results) {
      if (error) send("error", { connection, message: error.message.replace(/^SQLITE_\w+: /, "") });
      if (callback) callback.call(this, error, ...results);
    }
    paused.set(connection, [...(paused.get(connection) || []), () => original.call(this, text, ...args, done)]);
    sendOrigin();
    send("statement", statement);
    return this;
  };
}

/** The statement with its values, for a reader. They come one by one, in an array, or by name. */
function bind(text, args) {
  const values = typeof args[0] === "object" && args[0] !== null ? args[0] : args;
  let position = 0;
  return text.replace(/'[^']*'|\?|[$:@]\w+/g, (token) => {
    if (token.startsWith("'")) return token;
    const value = Array.isArray(values) ? values[position++] : values[token];
    if (value === undefined || typeof value === "function") return token;
    return value === null || typeof value === "number" ? `${value}` : `'${String(value).replace(/'/g, "''")}'`;
  });
}

function resume(connection) {
  paused.get(connection).shift()();
}

module.exports = { install, resume };
