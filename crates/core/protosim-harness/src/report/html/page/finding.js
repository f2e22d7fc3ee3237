/** The parts of a finding. Those of programs need more room than those of a protocol. */
function evidence(parts, run) {
  if (parts.length === 0) return null;
  const element = (part) => make(
    "div", { "data-part": part.kind },
    part.title && make("h2", {}, withCode(part.title)),
    PARTS[part.kind](part),
  );
  return make("div", { class: run.programs ? "evidence large" : "evidence" }, parts.map(element));
}

/** The content of each kind of `Part` in the engine's `description/part.rs`. */
const PARTS = {
  prose: ({ text }) => make("p", {}, withCode(text)),
  preformatted({ text }) {
    const withNames = (piece) => (typeof piece === "string" ? withNodes(piece) : piece);
    return markDifferences(text.split("\n")).map((line) => make("pre", {}, line.map(withNames)));
  },
  log: ({ lines }) => make("pre", {}, lines.join("\n")),
  stack: ({ frames }) => make("ol", {}, frames.map((frame) => make("li", {}, frame))),
  list({ items }) {
    const item = ({ text, details }) => make("li", {}, text, details.map((line) => make("div", {}, line)));
    return make("ul", {}, items.map(item));
  },
  table: ({ rows }) => partTable(null, rows.map(({ label, value }) => [label, value])),
  timeline({ events }) {
    const hasSources = events.some(({ source }) => source);
    return partTable(null, events.map(({ at_ns, source, text }) => [moment(at_ns), ...(hasSources ? [source] : []), text]));
  },
  operations: ({ operations }) => partTable(
    ["Called", "Returned", "Client", "Operation"],
    operations.map(({ call_ns, return_ns, client, text }) => [
      moment(call_ns), return_ns === null ? "never" : moment(return_ns), `c${client}`, text,
    ]),
  ),
  steps: interleaving,
  rows: ({ rows, omitted }) => [
    partTable(["Table", "Row", "Found", "Expected"], rows.flatMap(rowDifferences)),
    omitted > 0 && make("p", {}, `and ${count(omitted)} more`),
  ],
  values: ({ path, values }) => [make("h2", {}, make("code", {}, path)), PARTS.table({ rows: values })],
  fix: ({ text }) => [make("h2", {}, "Likely cause and fix (a guess, not tested)"), PARTS.prose({ text })],
};

/** One lane for each side, with time going down. A wait lasts until the next step in its lane. */
function interleaving({ sides, steps }) {
  const names = sides.filter(Boolean);
  const place = (side, firstRow, endRow) => `grid-column: ${side + 1}; grid-row: ${firstRow} / ${endRow}`;
  // The headings have the first row of the grid, which counts from 1.
  const rowOf = (index) => index + 2;
  const lane = (name, side) => [
    make("div", { class: "lifeline", style: place(side, 2, rowOf(steps.length)) }),
    make("h2", { style: place(side, 1, 2) }, name),
  ];
  const box = ({ side, text, role }, index) => {
    const next = steps.findIndex((other, later) => later > index && other.side === side);
    const end = role === "wait" && next >= 0 ? next : index + 1;
    return make("div", { "data-role": role, "data-side": side, style: place(side, rowOf(index), rowOf(end)) }, text);
  };
  return make("div", { class: "interleaving", style: `--lanes: ${names.length}` }, names.map(lane), steps.map(box));
}

function partTable(headings, rows) {
  const row = (tag, cells) => make("tr", {}, cells.map((cell) => make(tag, {}, cell)));
  const head = headings && make("thead", {}, row("th", headings));
  return make("table", {}, head, make("tbody", {}, rows.map((cells) => row("td", cells))));
}

/** One line for a row that is extra or missing, and otherwise one for each wrong value. */
function rowDifferences({ table, cells, change }) {
  const row = cells.map(({ label, value }) => `${label}=${value}`).join(" ");
  const line = (found, expected) => [table, row, make("mark", {}, found), expected];
  if (change.kind === "extra") return [line("present", "absent")];
  if (change.kind === "missing") return [line("absent", "present")];
  return change.cells.map(({ column, found, expected }) => line(`${column}=${found}`, `${column}=${expected}`));
}

/** Two lines about one thing differ in a few words. These are the contradiction. */
function markDifferences(lines) {
  const split = (line) => line.trim().split(/(?<=\s)(?=\S)/);
  const unmarked = lines.map((line) => [line]);
  if (lines.length !== 2) return unmarked;
  const [one, other] = lines.map(split);
  if (one.filter((word) => other.includes(word)).length < one.length / 2) return unmarked;
  const differing = (words, others) => words.filter((word, place) => place > 0 && !others.includes(word));
  const all = [...differing(one, other), ...differing(other, one)];
  // Numbers say more than the words around them.
  const numbers = all.filter((word) => /\d/.test(word));
  const marked = new Set(numbers.length > 0 ? numbers : all);
  const mark = (words) => words.map((word) => (marked.has(word) ? [make("mark", {}, word.trim()), " "] : word));
  return [mark(one), mark(other)];
}
