/** Each property of the test with its result. */
function propertySection({ programs }) {
  const symbols = { violated: "✕", held: "✓", undecided: "–" };
  const entry = ({ name, text, status }) => make(
    "li", { class: status, title: status === "undecided" && "Not checked in this run, or only in part" },
    make("i", {}, `${symbols[status]} ${status}`), make("b", {}, withCode(name)), make("span", {}, withCode(text)),
  );
  return make(
    "section", { class: "properties" }, make("h2", {}, "Properties"), make("ul", {}, programs.properties.map(entry)),
    programs.caveats.map((caveat) => make("p", { class: "note" }, withCode(`The run ${caveat}.`))),
  );
}

/** The columns of the table of machines that have content at some time, and their texts. */
function machineColumns(run) {
  const { logs, texts } = run;
  const lastLine = (node, time) => {
    const row = logs.node.subarray(0, lowerBound(logs.at, time + 1)).lastIndexOf(node);
    return row < 0 ? "" : shorten(texts[logs.text[row]], 200);
  };
  const state = (node, time) => {
    const { state } = run.stateAt(node, time);
    return state?.role === ROLE.down ? "no power" : texts[state?.values[0]];
  };
  return [
    ["state", state],
    ["programs", (node, time) => run.tracks[node].flat().filter((it) => isDuring(it, time)).map(({ name }) => name).join(", ")],
    run.bands.length > 0 && ["faults", (node, time) => run.faultsAt(time).filter(({ nodes }) => nodes.includes(node)).map(({ text }) => text).join("; ")],
    logs.node.some((node) => node < run.servers) && ["last log line", lastLine],
  ].filter(Boolean);
}

/** The command that stops the run at the cursor. It stays at the bottom of the window. */
function stopBar(run, diagram) {
  const start = `${run.programs.command} replay `;
  const replay = run.commands.find(([label, command]) => label === "reproduce" && command.startsWith(start))?.[1];
  const options = (entries) => entries.map(([value, text]) => make("option", { value }, text));
  const tool = make("select", { "aria-label": "Tool", change: show }, options([["exec", "Open a shell"], ["gdb", "Attach gdb"]]));
  const machine = make("select", { "aria-label": "Machine", change: show }, options(run.nodes.map((name) => [name, name])));
  const [code, warning] = [make("code", {}), make("span", { class: "culprit" })];
  function show() {
    const time = (diagram.cursor / 1e9).toFixed(9).replace(/\.?0+$/, "");
    const isOff = machine.selectedIndex < run.servers && run.stateAt(machine.selectedIndex, diagram.cursor).state?.role === ROLE.down;
    warning.textContent = isOff ? `${machine.value} has no power at this moment` : "";
    code.textContent = `${replay ?? `${start}scenario.json`} --at ${time}s --${tool.value} ${machine.value}`;
  }
  const follow = (_, node) => {
    if (node in run.nodes) machine.selectedIndex = node;
    show();
  };
  diagram.listeners.push(follow);
  follow(diagram.cursor, run.programs.suspects[0]?.lane);
  const href = URL.createObjectURL(new Blob([run.programs.scenario], { type: "application/json" }));
  return make(
    "div", { class: "stop" }, tool, !run.isTestWithoutServices && ["on", machine], code, warning, copyButton(() => code.textContent),
    make("a", { href, download: "scenario.json" }, replay ? "Save the scenario" : "Save scenario.json first"),
  );
}
