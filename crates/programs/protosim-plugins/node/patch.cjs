// Changes a runner from the outside. Its extension points stay free for the user's configuration.

"use strict";

/** Replaces a method, which may be absent, by `wrapper(original, ...args)`. Both get `this`. */
function wrap(object, name, wrapper) {
  const original = object[name];
  object[name] = function (...args) {
    return wrapper.call(this, (...passed) => original?.apply(this, passed), ...args);
  };
}

/** Whether an object has all of these methods. */
function hasMethods(object, names) {
  return names.every((name) => typeof object?.[name] === "function");
}

/** Calls `patch(module)` for each CommonJS file that matches, before others see its exports. */
function afterLoad(pattern, patch) {
  wrap(require("module").prototype, "load", function (load, file, ...rest) {
    load(file, ...rest);
    if (pattern.test(file)) patch(this);
  });
}

module.exports = { afterLoad, hasMethods, wrap };
