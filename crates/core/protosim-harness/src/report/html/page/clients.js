/** With more operations, the list shows only the ones around the contradiction or the end. */
const OPERATIONS_LISTED = 200;

/** How many messages and events are listed around the cursor. */
const RECORDS_AROUND = 20;

/** The state of each server at the cursor, and what happens around it. */
function stateTable(run, diagram) {
  const title = make("h2", {});
  const body = make("tbody", {});
  const columns = run.programs && machineColumns(run);
  const row = (server, time) => (columns
    ? make("tr", {}, make("th", { scope: "row" }, run.nodes[server]), columns.map(([, text]) => make("td", {}, text(server, time) || "–")))
    : stateRow(run, server, time));
  const head = make("tr", {}, ["", ...(columns?.map(([name]) => name) ?? ["", ...run.fields])].map((name) => make("th", {}, name)));
  const around = make("ol", { class: "around" });
  const show = (time) => {
    around.replaceChildren(...recordsAround(run, diagram, time).map((record) => recordLine(run, diagram, record, time)));
    title.replaceChildren(
      "State at ", make("b", {}, run.clock(time)), make("span", { class: "utc" }, run.utc(time)),
      make("button", { title: "The previous event (←)", click: () => diagram.step(-1) }, "◀"),
      make("button", { title: "The next event (→)", click: () => diagram.step(1) }, "▶"),
      make("span", { class: "now" }, eventsAt(run, time)),
    );
    body.replaceChildren(...run.states.map((_, server) => row(server, time)));
  };
  diagram.listeners.push(show);
  show(diagram.cursor);
  return make(
    "section", { class: "states" }, title,
    make("div", { class: "wide" }, make("table", {}, make("thead", {}, head), body)),
    around,
  );
}

/** The messages and events just before and after a moment. */
function recordsAround(run, diagram, time) {
  const near = (rows, kind, isShown) => [-1, 1].flatMap((step) => {
    const records = [];
    const first = lowerBound(rows.at, time) + Math.min(step, 0);
    for (let row = first; row in rows.at && records.length < RECORDS_AROUND; row += step) {
      if (isShown(row)) records.push({ kind, row, at: rows.at[row] });
    }
    return step < 0 ? records.reverse() : records;
  });
  const records = [
    ...near(run.events, "event", (row) => !run.programs || run.events.sort[row] !== SORT.minor),
    ...near(run.messages, "message", (row) => !diagram.isFolded(row)),
  ];
  records.sort((one, other) => one.at - other.at);
  const now = records.findIndex((record) => record.at >= time);
  const middle = now < 0 ? records.length : now;
  const first = Math.max(Math.min(middle - RECORDS_AROUND / 2, records.length - RECORDS_AROUND), 0);
  return records.slice(first, first + RECORDS_AROUND);
}

function recordLine(run, diagram, { kind, row, at }, time) {
  const { messages, events, nodes, texts } = run;
  const isMessage = kind === "message";
  const rows = isMessage ? messages : events;
  const text = texts[rows.text[row]];
  const outcome = isMessage ? messages.outcome[row] % COPY : OUTCOME.done;
  const who = isMessage ? `${nodes[messages.from[row]]} → ${nodes[messages.to[row]]}` : nodes[events.node[row]];
  const marks = [at === time && "now", run.marked[rows.text[row]] && "marked"].filter(Boolean).join(" ");
  return make(
    "li", { class: marks, click: () => diagram.travel(at, isMessage ? messages.to[row] : events.node[row]), title: text },
    make("time", {}, run.clock(at)), make("span", { class: "node" }, who), " ", run.programs ? withCode(text) : text, " ",
    outcome > OUTCOME.done && make("span", { class: "culprit" }, OUTCOMES[outcome]),
  );
}

/** What happened at a moment. */
function eventsAt(run, time) {
  const { events, messages, nodes, texts, finding } = run;
  const found = finding?.at === time ? [`the ${finding.property} check fails`] : [];
  for (let row = lowerBound(events.at, time); events.at[row] === time; row++) {
    found.push(`${nodes[events.node[row]]} ${texts[events.text[row]]}`);
  }
  for (let row = lowerBound(messages.at, time); found.length === 0 && messages.at[row] === time; row++) {
    found.push(`${nodes[messages.from[row]]} sends ${texts[messages.text[row]]}`);
  }
  return shorten(found.slice(0, 3).join(" · "), 150);
}

function stateRow(run, server, time) {
  const { state, before, since } = run.stateAt(server, time);
  const role = state?.role ?? ROLE.down;
  const name = make("th", { scope: "row" }, run.nodes[server]);
  const words = ["down", "", "★ leader"][role];
  const cells = run.fields.map((_, field) => {
    if (!state || role === ROLE.down) return make("td", {});
    const value = run.texts[state.values[field]];
    const old = before && before.role !== ROLE.down ? run.texts[before.values[field]] : value;
    const isNew = since === time && old !== value;
    return make("td", { class: isNew && "new", title: isNew && `was ${old}` }, shorten(value, 60));
  });
  return make("tr", { class: role === ROLE.down && "down" }, name, make("td", { class: "role" }, words), cells);
}

/** The operations of clients in the order that explains the answers. */
function operationsSection(run, diagram) {
  const { operations, clients } = run;
  if (operations.length === 0) return null;
  const section = make("section", { class: "operations" }, make("h2", {}, "What the clients saw"));
  if (clients.unplaced !== null) {
    if (!isAboutHistory(run)) section.append(make("p", {}, clients.reason), intervals(run, clients.conflict));
    section.append(make("p", {}, `The longest valid order has ${counted(clients.order.length, "operation")}. The next one fits nowhere:`));
  } else if (clients.reason) {
    section.append(make("p", {}, `No verdict: ${clients.reason}`));
  } else if (clients.order.length > 0) {
    section.append(make("p", {}, "The history is linearizable. This order explains all answers:"));
  }
  const order = clients.order.length > 0 ? clients.order : [...operations.at.keys()];
  const listed = order.slice(-OPERATIONS_LISTED);
  if (listed.length < order.length) {
    section.append(make("p", { class: "note" }, `${counted(order.length - listed.length, "earlier operation")} not listed`));
  }
  const unplaced = clients.unplaced === null ? [] : [clients.unplaced];
  const rows = [...listed, ...unplaced].map((row, place) => {
    const isBad = row === clients.unplaced;
    const number = isBad ? "✕" : String(order.length - listed.length + place + 1);
    const text = run.texts[operations.text[row]];
    const isMarked = isBad || run.conflict.has(row) || (run.finding && run.marked[operations.text[row]]);
    return make(
      "li", { class: isBad ? "bad" : isMarked ? "marked" : "", click: () => diagram.travel(operations.at[row]) },
      make("i", {}, number), make("span", { class: "node" }, run.clientOf(row)), ` ${text} `, answerOf(run, row),
    );
  });
  section.append(make("ol", { class: "order" }, rows));
  return section;
}

/** The answer to an operation, if it is no part of its text. */
function answerOf(run, row) {
  const answer = run.texts[run.operations.answer[row]];
  const words = run.operations.returned[row] < 0 ? "no answer" : answer && `→ ${answer}`;
  return make("span", { class: "answer" }, words);
}

/** Draws a few operations as intervals, in the order of their calls. */
function intervals(run, places) {
  const { operations } = run;
  const rows = [...places].sort((one, other) => operations.at[one] - operations.at[other]).slice(0, 24);
  const ends = rows.map((row) => (operations.returned[row] < 0 ? run.end : operations.returned[row]));
  const scale = new Scale([...rows.map((row) => operations.at[row]), ...ends], false);
  const percent = (time) => (scale.place(time) / scale.end) * 100;
  return make("div", { class: "intervals" }, rows.map((row, place) => {
    const [left, right] = [percent(operations.at[row]), percent(ends[place])];
    const isOpen = operations.returned[row] < 0;
    const isBad = row === run.clients.unplaced;
    return make(
      "div", { class: isBad ? "bad" : "" },
      make("span", { class: "node" }, run.clientOf(row)),
      make("span", { class: "what" }, run.texts[operations.text[row]], " ", answerOf(run, row)),
      make("span", { class: "track" }, make("i", {
        class: isOpen ? "open" : "", style: `left:${left}%;width:${Math.max(right - left, 0.6)}%`,
        title: `${run.clock(operations.at[row])} to ${isOpen ? "the end" : run.clock(operations.returned[row])}`,
      })),
    );
  }));
}
