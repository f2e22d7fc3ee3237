/** With more lines in the logs, the page lists those around the cursor. */
const LOG_LINES = 400;

const LOG_PROBLEM = /error|fatal|panic|exception|warn|fail/i;

/** The logs of all machines in one list, on the clock of the diagram. */
function logSection(run, diagram) {
  const { logs, nodes, texts } = run;
  if (logs.length === 0) return null;
  const all = [...logs.at.keys()];
  let [rows, times] = [all, logs.at];
  const [list, status] = [make("ol", {}), make("span", { class: "status" })];
  const item = (row, time) => make(
    "li", { class: logs.at[row] > time ? "later" : logs.at[row] === time && "now", click: () => diagram.travel(logs.at[row], logs.node[row]) },
    make("time", { title: run.utc(logs.at[row]) }, run.clock(logs.at[row])), make("span", { class: "node" }, nodes[logs.node[row]]),
    make("span", { class: LOG_PROBLEM.test(texts[logs.text[row]]) && "culprit" }, texts[logs.text[row]]),
  );
  const show = (time) => {
    const next = lowerBound(times, time);
    const first = Math.max(Math.min(next - LOG_LINES / 2, rows.length - LOG_LINES), 0);
    list.replaceChildren(...rows.slice(first, first + LOG_LINES).map((row) => item(row, time)));
    list.scrollTop = (list.children[next - first]?.offsetTop ?? list.scrollHeight) - list.clientHeight / 2;
    const part = rows.length < all.length ? `${count(rows.length)} of ` : "";
    status.textContent = part + counted(all.length, "line") + (rows.length > LOG_LINES ? `, ${LOG_LINES} around the cursor` : "");
  };
  const filter = () => {
    const words = search.value.toLowerCase().split(" ").filter((word) => word !== "" && word !== "-");
    const fits = (line) => words.every((word) => (word[0] === "-" ? !line.includes(word.slice(1)) : line.includes(word)));
    rows = all.filter((row) => fits(`${nodes[logs.node[row]]} ${texts[logs.text[row]]}`.toLowerCase()));
    times = rows.map((row) => logs.at[row]);
    show(diagram.cursor);
  };
  const search = make("input", { type: "search", placeholder: "Filter: machine word -word", "aria-label": "Filter the logs", input: filter });
  diagram.listeners.push(show);
  requestAnimationFrame(() => show(diagram.cursor));
  const text = () => rows.map((row) => `${run.utc(logs.at[row])} ${nodes[logs.node[row]]} ${texts[logs.text[row]]}`).join("\n");
  return make("section", { class: "logs" }, make("div", { class: "toolbar" }, make("h2", {}, "Logs"), search, copyButton(text), status), list);
}
