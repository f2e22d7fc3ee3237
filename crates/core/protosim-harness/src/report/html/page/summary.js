function propertyName({ property }) {
  return property === "linearizable" ? "not linearizable" : property;
}

/** Whether the finding is the contradiction between operations of clients. */
function isAboutHistory(run) {
  return run.conflict.size > 0 && run.finding?.property === "linearizable";
}

/** The verdict, and the run in a few figures. */
function header(run) {
  const verdict = run.finding ? "FAIL" : run.unknown ? "UNKNOWN" : "PASS";
  const servers = `${counted(run.servers, run.programs ? "machine" : "server")}, ${counted(run.nodes.length - run.servers, "client")}`;
  const figures = [servers, run.virtual_ns && `${span(run.virtual_ns)} of virtual time`, run.steps && counted(run.steps, "event")];
  const facts = run.isTestWithoutServices ? [run.subject] : [run.subject, ...figures];
  const name = run.isTestWithoutServices ? shorten(run.programs.tested_command, 80) : run.finding && propertyName(run.finding);
  return make(
    "header", {},
    make("span", { class: `verdict ${verdict.toLowerCase()}` }, verdict),
    make("strong", {}, name),
    make("span", { class: "facts" }, facts.filter(Boolean).join(" · ")),
    make("button", { class: "theme", title: "Light or dark", click: changeTheme }, "◐"),
  );
}

function changeTheme() {
  const root = document.documentElement;
  const isDark = getComputedStyle(root).colorScheme === "dark";
  root.dataset.theme = isDark ? "light" : "dark";
  window.dispatchEvent(new Event("theme"));
}

/** Both sides of the contradiction, and what led to it. */
function summary(run, diagram) {
  if (!run.finding) {
    const done = `All checks passed. ${counted(run.answered, "request")} answered.`;
    const words = run.unknown
      ? `The run has no verdict: ${run.unknown}`
      : done;
    return make("section", { class: "summary" }, make("h1", {}, words));
  }
  if (run.causes.length === 0) return make("section", { class: "summary single" }, contradiction(run, diagram), further(run));
  const verdict = make("div", {}, contradiction(run, diagram), further(run), decision(run, diagram), passing(run));
  return make("section", { class: "summary" }, verdict, causes(run, diagram));
}

function contradiction(run, diagram) {
  if (isAboutHistory(run)) {
    const row = run.clients.unplaced;
    const text = run.texts[run.operations.text[row]];
    return make(
      "div", { class: "contradiction" },
      make("h1", {}, `${run.clientOf(row)} got an impossible result: `, make("span", { class: "culprit" }, text, " ", answerOf(run, row))),
      intervals(run, run.conflict), make("p", { class: "note" }, withCode(run.clients.reason)),
      suspects(run, diagram),
    );
  }
  const { headline, property, parts } = run.finding;
  const title = make("h1", {}, withCode(headline || property));
  // The evidence can fill a screen, so the cause comes first, as in the terminal.
  return make("div", { class: "contradiction" }, title, diagnosis(run), suspects(run, diagram), evidence(parts, run));
}

/** The cause that experiments have proven, and its remedy. */
function diagnosis(run) {
  if (!run.programs?.diagnosis.length) return null;
  const row = ([label, text]) => [make("dt", {}, label), make("dd", {}, withCode(text))];
  return make("dl", { class: "diagnosis" }, run.programs.diagnosis.flatMap(row));
}

/** The likely cause of a failure of programs. */
function suspects(run, diagram) {
  if (!run.programs?.suspects.length) return null;
  const entry = (cause) => make("button", { click: () => diagram.travel(cause.at, cause.lane) }, make("time", {}, run.clock(cause.at)), causeText(cause));
  return make("div", { class: "suspects" }, make("h2", {}, "Likely cause"), run.programs.suspects.map(entry));
}

/** The other properties that the run violated. */
function further(run) {
  return run.further.map((finding) => make(
    "div", { class: "contradiction further" },
    make("h2", {}, `Also violated: ${finding.property}`),
    evidence([{ kind: "prose", text: finding.headline }, ...finding.parts], run),
  ));
}

/** An event and its effects. */
function causeText({ what, effects }) {
  const rest = effects.length > 0 && make("span", { class: "effects" }, ": ", withCode(effects.join("; ")));
  return make("span", {}, withCode(what), rest);
}

/** The few events that led to the failure. Each is a link to its place in the diagram. */
function causes(run, diagram) {
  const entry = (number, cause) => make(
    "button", { click: () => diagram.travel(cause.at, cause.lane) },
    make("i", {}, number), make("time", {}, run.clock(cause.at)), causeText(cause),
  );
  const list = run.causes.map((cause, place) => make("li", {}, entry(String(place + 1), cause)));
  const show = (time) => list.forEach((item, place) => item.classList.toggle("now", run.causes[place].at === time));
  diagram.listeners.push(show);
  show(diagram.cursor);
  const violation = make("div", { class: "violation" }, entry("!", run.violation));
  return make("div", { class: "causes" }, make("h2", {}, "What led here"), make("ol", {}, list), violation);
}

/** The share of failing runs after each cause, as a curve of steps. */
function decision(run, diagram) {
  if (!run.decision) return null;
  const [sentence, { curve, runs, at_ns }] = run.decision;
  const steps = curve.map(([at, failed]) => make(
    "button",
    {
      class: at >= at_ns && "decided", click: () => diagram.travel(at),
      title: `${failed} of ${runs} runs fail that are the same up to ${run.clock(at)}`,
    },
    make("span", {}, make("i", { style: `height:${(failed / runs) * 100}%` })),
    run.causes.findLastIndex((cause) => cause.at <= at) + 1 || "start",
  ));
  const axis = make("div", { class: "axis" }, make("span", {}, "all fail"), make("span", {}, "none"));
  return make("div", { class: "decision" }, make("p", {}, sentence), make("div", { class: "curve" }, axis, steps));
}

/** The most similar run that passes. */
function passing(run) {
  // The likely cause of programs names that fault.
  if (!run.passing || (run.programs && run.passing[1].length === 0)) return null;
  const [sentence, instead] = run.passing;
  const lines = instead.map((cause) => make("li", {}, make("time", {}, run.clock(cause.at)), causeText(cause)));
  const more = lines.length > 0 && make("details", {}, make("summary", {}, "What happens there instead"), make("ol", {}, lines));
  const parts = sentence.split("`").map((part, place) => (place % 2 === 0 ? part : make("code", {}, part)));
  return make("div", { class: "passing" }, make("p", {}, parts), more);
}

/** Commands, ready to copy. */
function commands(run) {
  if (!run.commands?.length) return null;
  const rows = run.commands.map(([label, command]) => make(
    "div", {}, make("span", {}, label), make("code", {}, command), copyButton(command),
  ));
  return make("section", { class: "commands" }, make("h2", {}, "Commands"), rows);
}
