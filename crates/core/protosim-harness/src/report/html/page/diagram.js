/** With more moments than this, the first view shows only the beginning of the story. */
const MOMENTS_AT_FIRST = 160;

/** The first view of programs has about this many messages, so that their labels have room. */
const STATEMENTS_AT_FIRST = 28;

/** With fewer operations, the first view of a checked history shows all of them. */
const OPERATIONS_AT_FIRST = 80;

/** The space-time diagram: what is shown, and the controls that change it. */
class Diagram {
  constructor(run) {
    this.run = run;
    this.isProportional = false;
    this.hiddenKinds = run.kinds.map(() => false);
    this.hiddenNodes = run.nodes.map(() => false);
    this.shownFields = run.fields.map((_, place) => place < 3);
    this.showsChatter = false;
    this.cursor = this.firstMoment();
    this.listeners = [];
    this.build();
    this.painter = new Painter(this.canvas, run);
    this.rescale();
    this.showStory();
    this.listen();
  }

  /** The moment at which the page opens. */
  firstMoment() {
    const { programs, causes, finding, end } = this.run;
    return (programs?.suspects ?? causes)[0]?.at ?? finding?.at ?? end;
  }

  build() {
    this.canvas = make("canvas", { tabindex: 0, "aria-label": "Space-time diagram of the run" });
    this.overview = make("canvas", { class: "overview", "aria-hidden": true });
    this.names = make("div", { class: "names" });
    this.tip = make("div", { class: "tip", hidden: true });
    this.status = make("span", { class: "status" });
    this.element = make(
      "section", { class: "diagram" },
      this.toolbar(),
      this.overview,
      make("div", { class: "lanes" }, this.names, this.canvas, this.tip),
      this.legend(),
    );
  }

  toolbar() {
    const button = (text, title, action) => make("button", { title, click: action }, text);
    this.pace = button("Even spacing", "Idle time is compressed. Press T for a proportional axis", () => this.changePace());
    this.search = make("input", {
      type: "search", placeholder: `Highlight, e.g. ${this.run.programs ? "COMMIT" : "op12"}`, "aria-label": "Highlight messages and events",
      input: () => this.highlight(),
    });
    const { run } = this;
    const counts = run.kinds.map(() => 0);
    for (const kind of run.messages.kind) counts[kind] += 1;
    return make(
      "div", { class: "toolbar" },
      button("Key events", "The events that led to the failure (S)", () => this.showStory()),
      button("All", "The whole run (A)", () => this.show(0, this.scale.end)),
      button("−", "Zoom out (−)", () => this.zoom(1.6)),
      button("+", "Zoom in (+)", () => this.zoom(1 / 1.6)),
      this.pace,
      run.programs ? this.chatterBox() : run.kinds.length > 0 && this.filter("Messages", run.kinds.map((kind, place) => `${kind} (${count(counts[place])})`), this.hiddenKinds, counts),
      this.filter("Nodes", run.nodes, this.hiddenNodes),
      !run.programs && run.fields.length > 0 && this.filter("Fields", run.fields, this.shownFields, null, true),
      this.search,
      this.status,
    );
  }

  chatterBox() {
    const folded = this.run.isChatter.reduce((sum, flag) => sum + flag, 0);
    const change = (event) => {
      this.showsChatter = event.target.checked;
      this.travel(this.cursor);
    };
    const title = "Heartbeats between servers, and TCP handshakes and acknowledgements";
    return folded > 0 && make("label", { class: "chatter", title }, make("input", { type: "checkbox", change }), `Idle chatter (${count(folded)})`);
  }

  /** Whether a message is hidden as idle chatter. */
  isFolded(row) {
    const { isChatter, marked, messages } = this.run;
    return !this.showsChatter && isChatter[row] === 1 && !marked[messages.text[row]];
  }

  /** A menu of check boxes. `flags` says what is hidden, or what is shown if `isShown`. */
  filter(title, names, flags, counts, isShown = false) {
    const summary = make("summary", {});
    const boxes = names.map((name, place) => {
      if (counts && counts[place] === 0) return null;
      const box = make("input", { type: "checkbox", change: () => set([place], box.checked) });
      return { box, place, label: make("label", {}, box, name) };
    }).filter((entry) => entry !== null);
    const refresh = () => {
      for (const { box, place } of boxes) box.checked = flags[place] === isShown;
      const on = boxes.filter(({ box }) => box.checked).length;
      summary.textContent = on === boxes.length ? title : `${title} ${on}/${boxes.length}`;
    };
    const set = (places, isOn) => {
      for (const place of places) flags[place] = isOn === isShown;
      refresh();
      this.rearrange();
    };
    const all = boxes.map(({ place }) => place);
    refresh();
    return make(
      "details", { class: "filter", "data-filter": title.toLowerCase() }, summary,
      make(
        "div", { class: "menu" },
        make("div", {}, make("button", { click: () => set(all, true) }, "all"), make("button", { click: () => set(all, false) }, "none")),
        boxes.map(({ label }) => label),
      ),
    );
  }

  legend() {
    const entry = (name, text) => make("span", { class: `key ${name}` }, make("i", {}), text);
    const { run } = this;
    return make(
      "p", { class: "legend" },
      run.messages.length > 0 && [
        entry("focus", run.finding ? "about the failing operation" : "highlighted"), entry("message", "message"),
        entry("lost", "lost"), entry("copy", "duplicate"), !run.programs && entry("write", "disk write"), entry("fault", "fault"),
        run.programs ? [entry("ready", "ready"), entry("starting", "starting or stopping")] : entry("leader", "★ leader"),
      ],
      run.conflict.size > 0 && entry("conflict", "contradictory operation"),
      make("span", { class: "keys" }, "← → step · drag to pan · Ctrl+wheel or + − to zoom · click to travel in time"),
    );
  }

  /** Computes the axis, and the place of everything on it. */
  rescale() {
    const { run } = this;
    this.scale = new Scale(run.times(), this.isProportional);
    const { scale } = this;
    const ends = (rows) => {
      const from = scale.all(rows.at);
      const to = scale.all(rows.at.map((time, row) => time + rows.took[row]));
      const longest = from.reduce((most, start, row) => Math.max(most, to[row] - start), 0);
      return { from, to, longest };
    };
    const { operations } = run;
    this.places = {
      messages: ends(run.messages),
      writes: ends(run.writes),
      events: scale.all(run.events.at),
      operations: { from: scale.all(operations.at), to: scale.all(run.ends) },
      effects: this.effects(),
    };
    // Messages that never arrive end where they began.
    this.placeBands();
    this.causes = run.causes.map(({ at, lane }, place) => ({ lane, place: scale.place(at), number: place + 1 }));
    this.arrange();
  }

  /** When each operation may take effect: as early as the order allows. */
  effects() {
    const { operations, clients } = this.run;
    const effects = new Float64Array(operations.length).fill(-1);
    let now = 0;
    for (const row of clients.order) {
      now = Math.max(now, operations.at[row]);
      effects[row] = this.scale.place(now);
    }
    return effects;
  }

  /** Puts each fault into the first row that is free. */
  placeBands() {
    const rows = [];
    this.bands = this.run.bands.map((band) => {
      const from = this.scale.place(band.begin);
      const to = this.scale.place(band.end ?? this.run.end);
      let row = rows.findIndex((end) => end <= from);
      if (row < 0) row = Math.min(rows.length, SIZE.bandRows - 1);
      const isCrowded = (rows[row] ?? 0) > from;
      rows[row] = Math.max(rows[row] ?? 0, to);
      return { band, from, to, row, isCrowded };
    });
    this.bandsHeight = rows.length * SIZE.band;
  }

  /** Computes the lanes and the states that they show. */
  arrange() {
    const { run } = this;
    const shown = run.nodes.map((name, node) => ({ name, node, isServer: node < run.servers }));
    const lanes = shown.filter(({ node }) => !this.hiddenNodes[node]);
    lanes.sort((one, other) => one.isServer - other.isServer || one.node - other.node);
    const servers = lanes.filter((lane) => lane.isServer).length;
    const clients = lanes.length - servers;
    const room = Math.max(window.innerHeight * 0.44, 300) - SIZE.axis - this.bandsHeight;
    const client = Math.min(Math.max((room * 0.3) / Math.max(clients, 1), 17), 28);
    const server = Math.min(Math.max((room - client * clients) / Math.max(servers, 1), 46), 92);
    let top = SIZE.axis + this.bandsHeight + 4;
    for (const lane of lanes) {
      lane.top = top;
      const tracks = run.tracks[lane.node]?.length ?? 0;
      lane.strip = lane.isServer ? Math.max(SIZE.strip, tracks * SIZE.track) : SIZE.bar;
      lane.height = lane.isServer ? Math.max(server, run.programs ? lane.strip + SIZE.statements : 0) : client;
      lane.middle = top + lane.height / 2;
      lane.reach = lane.strip / 2 + 6;
      lane.operations = [];
      lane.writes = [];
      top += lane.height;
    }
    this.lanes = lanes;
    this.laneOf = run.nodes.map((_, node) => lanes.find((lane) => lane.node === node));
    run.operations.lane.forEach((node, row) => this.laneOf[node]?.operations.push(row));
    run.writes.node.forEach((node, row) => this.laneOf[node]?.writes.push(row));
    this.canvas.style.height = `${top + 2}px`;
    this.segments = run.states.map((states) => this.segmentsOf(states));
    this.names.style.width = `${Math.max(34, ...lanes.map(({ name }) => this.painter.widthOf(name, 14, 650) + 10))}px`;
    this.names.replaceChildren(...lanes.map((lane) => this.nameOf(lane)));
  }

  nameOf(lane) {
    const style = `top:${lane.top}px;height:${lane.height}px`;
    return make("div", { class: lane.isServer ? "server" : "client", style }, lane.name);
  }

  /** Joins consecutive states that look the same. */
  segmentsOf({ at, rows }) {
    const { fields, texts } = this.run;
    const shown = fields.map((_, place) => place).filter((place) => this.shownFields[place]);
    const segments = { places: [], list: [] };
    let last = null;
    rows.forEach(({ role, values }, place) => {
      const words = shown.map((field) => texts[values[field]]);
      const key = `${role} ${words.join(" ")}`;
      if (key === last) return;
      last = key;
      const long = shown.map((field, index) => words[index] && `${fields[field]} ${words[index]}`).filter(Boolean);
      segments.places.push(this.scale.place(at[place]));
      segments.list.push({
        role, tone: tone(words[0] ?? ""), long: long.join(" · "), short: words.join(" "),
        lines: () => [role === ROLE.leader ? "leads" : role === ROLE.down ? "is down" : "follows", ...long, `since ${this.run.clock(at[place])}`],
      });
    });
    return segments;
  }

  rearrange() {
    this.arrange();
    this.draw();
  }

  changePace() {
    const [left, right] = [this.left, this.right].map((place) => this.scale.time(place));
    this.isProportional = !this.isProportional;
    this.pace.textContent = this.isProportional ? "Proportional" : "Even spacing";
    this.rescale();
    this.show(this.scale.place(left), this.scale.place(right));
  }

  /** Highlights the texts that the reader asks for, or those about the failing operation. */
  highlight() {
    const words = this.search.value.trim();
    if (words === "") this.run.findWords();
    else this.run.marked = this.run.matching([words]);
    this.draw();
  }

  /** Shows the events that led to the failure, as far as they fit. */
  showStory() {
    const { run, scale, causes } = this;
    if (run.programs) return this.showStatements();
    if (!run.finding || causes.length === 0) return this.showConflict();
    const { moments } = run;
    const begin = causes[0].place;
    const last = moments[lowerBound(moments, run.causes[0].at) + MOMENTS_AT_FIRST] ?? run.end;
    const times = [...run.causes, run.finding].map(({ at }) => at).filter((at) => at <= last);
    const end = scale.place(times.at(-1) > times[0] ? times.at(-1) : last);
    const margin = Math.max((end - begin) * 0.04, scale.end * 1e-4);
    this.show(begin - margin, end + margin);
  }

  /** Shows the messages around the likely cause, or else around the finding. */
  showStatements() {
    const { run, scale } = this;
    const center = scale.place(this.firstMoment());
    const places = this.places.messages.from.filter((_, row) => !run.isChatter[row]);
    const first = Math.max(Math.min(lowerBound(places, center) - STATEMENTS_AT_FIRST / 2, places.length - STATEMENTS_AT_FIRST), 0);
    const [left, right] = [places[first - 1] ?? 0, places[first + STATEMENTS_AT_FIRST] ?? scale.end];
    this.show(left - (right - left) * 0.02, right + (right - left) * 0.02);
  }

  /** Shows the operations that contradict each other, with some others around them. */
  showConflict() {
    const { from, to } = this.places.operations;
    const rows = [...this.run.conflict];
    if (rows.length === 0 || from.length < OPERATIONS_AT_FIRST) return this.show(0, this.scale.end);
    const left = Math.min(...rows.map((row) => from[row]));
    const right = Math.max(...rows.map((row) => to[row]));
    const margin = Math.max(right - left, (this.scale.end * OPERATIONS_AT_FIRST) / from.length / 2);
    this.show(left - margin, right + margin);
  }

  show(left, right) {
    const { end } = this.scale;
    const width = Math.min(Math.max(right - left, end * 1e-6), end * 1.04);
    this.left = Math.min(Math.max(left, -end * 0.02), end * 1.02 - width);
    this.right = this.left + width;
    this.draw();
  }

  /** Zooms around a place, by default the cursor. */
  zoom(factor, around) {
    const cursor = this.scale.place(this.cursor);
    const isNear = cursor >= this.left && cursor <= this.right;
    const center = around ?? (isNear ? cursor : (this.left + this.right) / 2);
    this.show(center - (center - this.left) * factor, center + (this.right - center) * factor);
  }

  pan(share) {
    const move = (this.right - this.left) * share;
    this.show(this.left + move, this.right + move);
  }

  /** Travels to a moment, and shows it. `node` is the one that the reader has clicked, if any. */
  travel(time, node) {
    this.cursor = Math.min(Math.max(Math.round(time), 0), this.run.end);
    const place = this.scale.place(this.cursor);
    const width = this.right - this.left;
    if (place < this.left || place > this.right) this.show(place - width / 2, place + width / 2);
    else this.draw();
    for (const listener of this.listeners) listener(this.cursor, node);
  }

  /** Travels to the next or the previous moment at which something happened. */
  step(direction) {
    const { moments } = this.run;
    let place = lowerBound(moments, this.cursor);
    if (direction < 0) place -= 1;
    else if (moments[place] === this.cursor) place += 1;
    if (moments[place] !== undefined) this.travel(moments[place]);
  }

  /** Draws before the next frame, once. */
  draw() {
    this.pending ??= requestAnimationFrame(() => {
      this.pending = null;
      this.drawNow();
    });
  }

  drawNow() {
    this.painter.draw(this);
    const { leftOut, inView } = this.painter;
    const rest = leftOut > 0 ? `, ${count(leftOut)} not drawn: zoom in` : "";
    const status = `${counted(inView, "message")} in view${rest}`;
    this.status.textContent = this.run.messages.length > 0 ? status : "";
    this.drawOverview();
  }

  /** The whole run in one strip, with the visible part. */
  drawOverview() {
    const { overview, painter, scale, run } = this;
    const [width, height] = [overview.clientWidth, overview.clientHeight];
    [overview.width, overview.height] = [width, height];
    const context = overview.getContext("2d");
    const x = (place) => (place / scale.end) * width;
    this.density ??= { width: 0 };
    if (this.density.width !== width || this.density.scale !== scale) {
      const bars = new Float64Array(Math.ceil(width / 3) + 1);
      const places = run.messages.length > 0 ? this.places.messages.from : this.places.operations.from;
      for (const place of places) bars[Math.floor(x(place) / 3)] += 1;
      this.density = { width, scale, bars, most: bars.reduce((one, other) => Math.max(one, other), 1) };
    }
    context.fillStyle = painter.colors.message;
    this.density.bars.forEach((bar, place) => {
      const size = bar === 0 ? 0 : Math.max((bar / this.density.most) * (height - 4), 1);
      context.fillRect(place * 3, height - size, 2, size);
    });
    context.fillStyle = painter.colors.fault;
    for (const { from, to } of this.bands) context.fillRect(x(from), 0, Math.max(x(to) - x(from), 1), 3);
    context.fillStyle = painter.colors.ink;
    for (const { place } of this.causes) context.fillRect(x(place) - 1, 3, 2, height);
    context.fillStyle = painter.colors.alarm;
    if (run.finding?.at !== undefined) context.fillRect(x(scale.place(run.finding.at)) - 2, 0, 3, height);
    context.strokeStyle = painter.colors.focus;
    context.lineWidth = 2;
    context.strokeRect(x(this.left) + 1, 1, Math.max(x(this.right) - x(this.left) - 2, 3), height - 2);
  }

  listen() {
    const { canvas, overview } = this;
    const placeAt = (event) => this.left + (event.offsetX / canvas.clientWidth) * (this.right - this.left);
    let drag = null;
    canvas.addEventListener("pointerdown", (event) => {
      drag = { x: event.offsetX, left: this.left, right: this.right, hasMoved: false };
      canvas.setPointerCapture(event.pointerId);
    });
    canvas.addEventListener("pointermove", (event) => {
      if (!drag) return this.hover(event);
      const moved = event.offsetX - drag.x;
      drag.hasMoved ||= Math.abs(moved) > 3;
      const move = (moved / canvas.clientWidth) * (drag.right - drag.left);
      if (drag.hasMoved) this.show(drag.left - move, drag.right - move);
    });
    canvas.addEventListener("pointerup", (event) => {
      if (drag && !drag.hasMoved) this.travel(this.nearestMoment(placeAt(event)), this.nodeAt(event.offsetY));
      drag = null;
    });
    canvas.addEventListener("pointerleave", () => (this.tip.hidden = true));
    canvas.addEventListener("dblclick", (event) => this.zoom(0.4, placeAt(event)));
    canvas.addEventListener("wheel", (event) => {
      const isZoom = event.ctrlKey || event.metaKey;
      const sideways = event.shiftKey ? event.deltaY : event.deltaX;
      if (!isZoom && Math.abs(sideways) <= (event.shiftKey ? 0 : Math.abs(event.deltaY))) return;
      event.preventDefault();
      if (isZoom) this.zoom(Math.exp(event.deltaY / 300), placeAt(event));
      else this.pan(sideways / canvas.clientWidth);
    }, { passive: false });
    const jump = (event) => {
      if (event.buttons !== 1) return;
      const place = (event.offsetX / overview.clientWidth) * this.scale.end;
      const half = (this.right - this.left) / 2;
      this.show(place - half, place + half);
    };
    overview.addEventListener("pointerdown", jump);
    overview.addEventListener("pointermove", jump);
    document.addEventListener("keydown", (event) => this.onKey(event));
    new ResizeObserver(() => this.draw()).observe(canvas);
  }

  nodeAt(y) {
    return this.lanes.find(({ top, height }) => top <= y && y < top + height)?.node;
  }

  /** The nearest moment at which something happened, unless it is far away on the screen. */
  nearestMoment(place) {
    const { moments } = this.run;
    const time = this.scale.time(place);
    const next = lowerBound(moments, time);
    const near = [moments[next - 1], moments[next]].filter((moment) => moment !== undefined);
    const away = (moment) => Math.abs(this.scale.place(moment) - place) * this.painter.unit;
    near.sort((one, other) => away(one) - away(other));
    return near.length > 0 && away(near[0]) < 12 ? near[0] : time;
  }

  hover(event) {
    const lines = this.painter.at(event.offsetX, event.offsetY);
    this.tip.hidden = !lines;
    if (!lines) return;
    this.tip.replaceChildren(...lines.map((line) => make("div", {}, shorten(line, 400))));
    const room = this.canvas.clientWidth;
    const left = event.offsetX + this.names.clientWidth + 14;
    const isRight = event.offsetX > room * 0.6;
    this.tip.style.left = isRight ? "auto" : `${left}px`;
    this.tip.style.right = isRight ? `${room - event.offsetX + 14}px` : "auto";
    this.tip.style.top = `${event.offsetY + 14}px`;
  }

  onKey(event) {
    if (event.target.closest?.("input, textarea, summary") || event.ctrlKey || event.metaKey || event.altKey) return;
    const actions = {
      ArrowLeft: () => (event.shiftKey ? this.pan(-0.3) : this.step(-1)),
      ArrowRight: () => (event.shiftKey ? this.pan(0.3) : this.step(1)),
      "+": () => this.zoom(1 / 1.6),
      "=": () => this.zoom(1 / 1.6),
      "-": () => this.zoom(1.6),
      a: () => this.show(0, this.scale.end),
      s: () => this.showStory(),
      t: () => this.changePace(),
    };
    const action = actions[event.key.length === 1 ? event.key.toLowerCase() : event.key];
    if (!action) return;
    event.preventDefault();
    action();
  }
}

/** One of the six colors of states. Consecutive numbers have different ones. */
function tone(text) {
  const number = Number.parseInt(text, 10);
  if (!Number.isNaN(number)) return number % 5;
  return [...text].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % 5;
}
