/** The page of a sweep. */
function sweepPage(data) {
  const verdict = data.verdict;
  const faults = data.faults.filter(([, times]) => times > 0);
  const perSecond = (data.seeds * 1e9) / Math.max(data.wall_ns, 1);
  const rate = perSecond < 10 ? `${count(perSecond * 60)} ${data.unit}s/min` : `${count(perSecond)} ${data.unit}s/s`;
  // Joined sweeps had threads of their own.
  const speed = data.jobs === 0 ? "of all sweeps" : `on ${counted(data.jobs, "thread")} · ${rate}`;
  const facts = `${data.subject} ${data.is_about_tests ? "test" : "sweep"} · ${counted(data.seeds, data.unit)} in ${span(data.wall_ns)} ${speed}`;
  return [
    make(
      "header", {}, make("span", { class: `verdict ${verdict === "PASS" ? "pass" : verdict === "FAIL" ? "fail" : "unknown"}` }, verdict),
      make("span", { class: "facts" }, facts),
      make("button", { class: "theme", title: "Light or dark", click: changeTheme }, "◐"),
    ),
    figures(data),
    make("section", {}, make("h2", {}, "What was tested"), make("p", {}, data.verdict_line), data.tested.length > 0 && tested(data.tested)),
    data.growth.length > 0 && make("section", {}, make("h2", {}, "Abstract states over time"), data.growth.map(growth)),
    data.table && make("section", { class: "added-table" }, make("h2", {}, data.table.title), addedTable(data.table)),
    data.groups.length > 0 && make("section", { class: "groups" }, make("h2", {}, "Failures by signature"), data.groups.map((group) => failureGroup(group, data))),
    data.unknown.length > 0 && make("section", {}, make("h2", {}, "Seeds without a verdict"), data.unknown.map(([seed, budget, command]) => make("p", {}, `seed ${seed}: ${budget} `, command && copyButton(command)))),
    make(
      "div", { class: "columns" },
      data.coverage.length > 0 && make("section", {}, make("h2", {}, coverageTitle(data.coverage)), bars(data.coverage), rarest(data.rarest)),
      faults.length > 0 && make("section", {}, make("h2", {}, "Injected faults"), bars(faults)),
      make("section", {}, make("h2", {}, "Time per seed"), durations(data.durations), make("h2", {}, "Slowest seeds"), slowest(data)),
    ),
  ].filter(Boolean);
}

function figures(data) {
  const hours = data.virtual_s / 3600;
  const time = hours >= 48 ? `${count(hours / 24)} days` : hours >= 1 ? `${hours.toFixed(1)} h` : `${count(data.virtual_s)} s`;
  const simulated = [
    ["virtual time", time], ["events", count(data.events)], ["messages", count(data.messages)],
    ["requests", count(data.requests)], data.view_changes > 0 && ["leader changes", count(data.view_changes)],
  ];
  // A reader could take these for numbers of tests.
  const unit = data.is_about_tests ? " runs" : "";
  const entries = [
    [`passed${unit}`, count(data.passed)], [`failed${unit}`, count(data.failed)], ["unknown", count(data.unknown_count)],
    ...(data.is_about_tests ? [] : simulated),
    data.regressions && ["regressions", data.regressions],
  ].filter(Boolean);
  return make("section", { class: "figures" }, entries.map(([name, value]) => make("div", {}, make("span", {}, name), make("b", {}, value))));
}

/** Which faults have hit work, in the same columns as on a terminal. */
function tested(rows) {
  return make("pre", {}, rows.map(([label, value]) => label.padEnd(15) + value).join("\n"));
}

/** The states that one guided search had seen at the end of each part of its time. */
function growth(samples) {
  if (samples.length === 0) return null;
  const parts = 16;
  const [endMs, most] = samples.at(-1);
  return make("div", { class: "histogram growth" }, Array.from({ length: parts }, (_, index) => {
    const ms = (endMs * (index + 1)) / parts;
    const [, states] = samples.findLast(([at]) => at <= ms) ?? [0, 0];
    return make(
      "div", { title: `${counted(states, "state")} after ${span(ms * 1e6)}` },
      make("b", {}, count(states)),
      make("i", { style: `height:${(states / Math.max(most, 1)) * 90}px` }),
      make("span", {}, span(ms * 1e6)),
    );
  }));
}

/** The table that a command has added. A cell may link to the report of a failure. */
function addedTable({ columns, rows }) {
  const cell = ([text, report]) => make("td", {}, report ? make("a", { href: report }, text) : text);
  const head = make("tr", {}, columns.map((column) => make("th", {}, column)));
  return make("table", {}, head, rows.map((row) => make("tr", {}, row.map(cell))));
}

/** The marks that the fewest seeds have reached. */
function rarest(marks) {
  if (marks.length === 0) return null;
  return make("p", {}, `Reached least: ${marks.map(([mark, seeds]) => `${mark} (${counted(seeds, "seed")})`).join(", ")}`);
}

/** One way to fail: the headline, and the shortest runs. */
function failureGroup(group, data) {
  const seeds = group.seeds.map(([name, events, path]) => make("li", {}, make("a", { href: path }, name), ` ${counted(events, "event")}`));
  const share = data.failed > 0 ? (group.count / data.failed) * 100 : 0;
  return make(
    "article", {},
    make("h3", {}, group.property, make("span", {}, ` ${counted(group.count, data.unit)} · ${group.signature}`)),
    make("div", { class: "bar" }, make("i", { style: `width:${share}%` })),
    make("p", {}, withCode(shorten(group.headline, 300))),
    make("ul", {}, seeds),
  );
}

function coverageTitle(coverage) {
  const reached = coverage.filter(([, times]) => times > 0).length;
  return `Coverage: ${reached} of ${counted(coverage.length, "mark")}`;
}

/** Counters on a logarithmic scale, the rarest first. */
function bars(counters) {
  const most = Math.log2(2 + Math.max(...counters.map(([, times]) => times), 0));
  const sorted = [...counters].sort((one, other) => one[1] - other[1]);
  return make("div", { class: "bars" }, sorted.map(([name, times]) => make(
    "div", { class: times === 0 ? "never" : "" },
    make("span", {}, name),
    make("div", { class: "bar" }, make("i", { style: `width:${(Math.log2(1 + times) / most) * 100}%` })),
    make("b", {}, times === 0 ? "never" : count(times)),
  )));
}

/** How many seeds took how long. Each column stands for twice the time of the one before. */
function durations(columns) {
  const first = columns.findIndex((seeds) => seeds > 0);
  const last = columns.findLastIndex((seeds) => seeds > 0);
  if (first < 0) return null;
  const most = Math.max(...columns);
  const shown = columns.slice(first, last + 1);
  return make("div", { class: "histogram" }, shown.map((seeds, place) => make(
    "div", { title: `${counted(seeds, "seed")} from ${span(1000 * 2 ** (first + place))}` },
    make("b", {}, count(seeds)),
    make("i", { style: `height:${Math.max((seeds / most) * 90, seeds > 0 ? 1 : 0)}px` }),
    make("span", {}, coarse(1000 * 2 ** (first + place))),
  )));
}

/** A span of time without a fraction. */
function coarse(ns) {
  const [size, unit] = ns < 1e6 ? [1e3, "µs"] : ns < 1e9 ? [1e6, "ms"] : [1e9, "s"];
  return `${Math.round(ns / size)} ${unit}`;
}

function slowest(data) {
  return data.slowest.toReversed().map(([seed, ns, command]) => {
    return make("p", { class: "slow", title: command }, make("b", {}, `seed ${seed}`), ` ${span(ns)} `, copyButton(command));
  });
}
