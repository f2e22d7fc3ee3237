// The tests that the simulator has listed for a run, and their order.

"use strict";

const SEPARATOR = " > ";

class Order {
  constructor(tests) {
    this.tests = new Set(tests);
    // A file or a group goes where its first test is.
    this.ranks = new Map();
    for (const [rank, test] of tests.entries()) {
      // Namesakes keep their order, and so their numbers.
      const titles = test.replace(/ #\d+$/, "").split(SEPARATOR);
      const prefixes = titles.map((_, depth) => titles.slice(0, depth + 1).join(SEPARATOR));
      for (const name of [...prefixes, test]) {
        if (!this.ranks.has(name)) this.ranks.set(name, rank);
      }
    }
  }

  /** Whether this test is listed, or any test of this file or group. */
  reaches(name) {
    return this.ranks.has(name);
  }

  /** Sorts the children of a group in place. Those without a listed test come last. */
  sort(children, nameOf) {
    const rank = (child) => this.ranks.get(nameOf(child)) ?? this.tests.size;
    children.sort((left, right) => rank(left) - rank(right));
  }
}

module.exports = { Order, SEPARATOR };
