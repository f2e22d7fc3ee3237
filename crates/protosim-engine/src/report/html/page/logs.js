/** With more lines in the logs, the page lists those around the cursor. */
const LOG_LINES = 400;

/** The logs of all machines in one list, with the real time, to lay it beside other logs. */
function logSection(run, diagram) {
  const { logs, nodes, texts } = run;
  if (logs.length === 0) return null;
  const line = (row) => `${run.utc(logs.at[row])} ${nodes[logs.node[row]]} ${texts[logs.text[row]]}`;
  const list = make("ol", {});
  const show = (time) => {
    const next = lowerBound(logs.at, time);
    const first = Math.max(Math.min(next - LOG_LINES / 2, logs.length - LOG_LINES), 0);
    const rows = Array.from({ length: Math.min(LOG_LINES, logs.length) }, (_, place) => first + place);
    list.replaceChildren(...rows.map((row) => make(
      "li", { class: logs.at[row] > time ? "later" : logs.at[row] === time && "now", click: () => diagram.travel(logs.at[row]) },
      make("time", {}, run.utc(logs.at[row])), make("span", { class: "node" }, nodes[logs.node[row]]), ` ${texts[logs.text[row]]}`,
    )));
    list.scrollTop = (list.children[next - first]?.offsetTop ?? list.scrollHeight) - list.clientHeight / 2;
  };
  diagram.listeners.push(show);
  requestAnimationFrame(() => show(diagram.cursor));
  const whole = Array.from({ length: logs.length }, (_, row) => line(row)).join("\n");
  return make("section", { class: "logs" }, make("h2", {}, `Logs: ${counted(logs.length, "line")} `, copyButton(whole)), list);
}
