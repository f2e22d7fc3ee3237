/** Sizes in pixels. */
const SIZE = { axis: 26, band: 17, bandRows: 4, strip: 20, track: 15, statements: 62, bar: 15, badge: 9, stub: 0.42 };

/** With more messages in view, those of a link are at least `CROWDED` pixels apart. */
const MESSAGES_DRAWN = 1500;
const CROWDED = 16;

/** With fewer messages in view, each has a label. */
const MESSAGES_LABELLED = 45;

/** With more messages of clients in view, they are pale and lie behind those of the servers. */
const REQUESTS_PLAIN = 12;

/** With more faults in view, the lanes of their nodes are not tinted. */
const TINTED = 8;

/** Of things closer than this, only one is drawn. */
const NARROW = 2;

/** Equal labels are at least this far apart. */
const REPEAT = 260;

/** The color of text on a fault, in both themes. */
const ON_FAULT = "#1b1300";

const FONT = "system-ui, sans-serif";

/** Draws the visible part of a run on a canvas. */
class Painter {
  constructor(canvas, run) {
    this.canvas = canvas;
    this.run = run;
    this.context = canvas.getContext("2d");
    this.widths = new Map();
    this.readColors();
  }

  /** The colors of the current theme. */
  readColors() {
    const style = getComputedStyle(document.documentElement);
    const color = (name) => style.getPropertyValue(`--${name}`).trim();
    const names = ["paper", "ink", "muted", "line", "message", "focus", "alarm", "fault", "write", "down"];
    this.colors = Object.fromEntries(names.map((name) => [name, color(name)]));
    this.colors.tones = [0, 1, 2, 3, 4, 5].map((tone) => color(`tone-${tone}`));
  }

  /** Empties the canvas, and fits it to its element. */
  clear() {
    const { context, canvas } = this;
    const density = window.devicePixelRatio || 1;
    this.width = canvas.clientWidth;
    this.height = canvas.clientHeight;
    canvas.width = Math.round(this.width * density);
    canvas.height = Math.round(this.height * density);
    context.setTransform(density, 0, 0, density, 0, 0);
  }

  /** Draws `scene`: what `Diagram` shows. Remembers what is where, for the pointer. */
  draw(scene) {
    this.clear();
    this.isFolded = (row) => scene.isFolded(row);
    Object.assign(this, scene, { regions: [], lines: [], boxes: [], labels: [], collected: new Map() });
    this.unit = this.width / (this.right - this.left);
    this.drawAxis();
    this.drawBands();
    for (const lane of this.lanes) this.drawLane(lane);
    this.drawMessages();
    this.drawEvents();
    this.drawFinding();
    this.drawCauses();
    this.drawLabels();
    this.drawCursor();
  }

  x(place) {
    return (place - this.left) * this.unit;
  }

  isVisible(from, to) {
    return to >= this.left && from <= this.right;
  }

  text(text, x, y, { color = this.colors.ink, size = 11, weight = 400, align = "left" } = {}) {
    const { context } = this;
    context.font = `${weight} ${size}px ${FONT}`;
    context.textAlign = align;
    context.textBaseline = "middle";
    context.fillStyle = color;
    context.fillText(text, x, y);
  }

  widthOf(text, size = 11, weight = 400) {
    const key = `${weight} ${size} ${text}`;
    if (!this.widths.has(key)) {
      this.context.font = `${weight} ${size}px ${FONT}`;
      this.widths.set(key, this.context.measureText(text).width);
    }
    return this.widths.get(key);
  }

  line(x1, y1, x2, y2, color, width = 1, dash = []) {
    const { context } = this;
    context.beginPath();
    context.setLineDash(dash);
    context.strokeStyle = color;
    context.lineWidth = width;
    context.moveTo(x1, y1);
    context.lineTo(x2, y2);
    context.stroke();
    context.setLineDash([]);
  }

  box(x, y, width, height, fill, stroke) {
    const { context } = this;
    const shown = Math.max(width, 1);
    if (shown < 6 && !stroke) {
      context.fillStyle = fill;
      context.fillRect(x, y, shown, height);
      return;
    }
    context.beginPath();
    context.roundRect(x, y, shown, height, Math.min(3, shown / 2));
    if (fill) {
      context.fillStyle = fill;
      context.fill();
    }
    if (stroke) {
      context.strokeStyle = stroke;
      context.lineWidth = 1.5;
      context.stroke();
    }
  }

  cross(x, y, color, radius = 4) {
    this.line(x - radius, y - radius, x + radius, y + radius, color, 2);
    this.line(x - radius, y + radius, x + radius, y - radius, color, 2);
  }

  drawAxis() {
    const step = 130;
    const { finding } = this.run;
    const flag = finding ? this.x(this.scale.place(finding.at)) : -Infinity;
    for (let x = step / 2; x < this.width; x += step) {
      if (Math.abs(x - flag) < 175) continue;
      const time = this.scale.time(this.left + x / this.unit);
      this.line(x, SIZE.axis - 5, x, this.height, this.colors.line, 1, [1, 4]);
      this.text(this.run.clock(time), x, 10, { color: this.colors.muted, align: "center" });
    }
  }

  /** The faults, one below the other. */
  drawBands() {
    const visible = this.bands.filter(({ from, to }) => this.isVisible(from, to));
    const isCalm = visible.length <= TINTED;
    for (const { band, from, to, row, isCrowded } of visible) {
      const [left, right] = [Math.max(this.x(from), -9), Math.min(this.x(to), this.width + 9)];
      const y = SIZE.axis + row * SIZE.band;
      const width = Math.max(right - left, 3);
      for (const lane of this.lanes.filter((lane) => isCalm && band.nodes.includes(lane.node))) {
        this.context.globalAlpha = 0.12;
        this.box(left, lane.top + 1, width, lane.height - 2, this.colors.fault);
        this.context.globalAlpha = 1;
      }
      this.box(left, y, width, SIZE.band - 3, this.colors.fault);
      const room = width - 10;
      const text = this.widthOf(band.text) < room ? band.text : band.text.split(" ")[0];
      if (!isCrowded && this.widthOf(text) < room) {
        this.text(text, Math.max(left, 0) + 5, y + SIZE.band / 2 - 1, { color: ON_FAULT });
      }
      const end = () => (band.end === null ? "the end" : this.run.clock(band.end));
      const lines = () => [band.text, `${this.run.clock(band.begin)} to ${end()}`];
      this.regions.push({ x: left, y, width, height: SIZE.band - 3, lines });
    }
  }

  drawLane(lane) {
    this.line(0, lane.top + lane.height, this.width, lane.top + lane.height, this.colors.line);
    this.line(0, lane.middle, this.width, lane.middle, this.colors.line);
    if (lane.isServer && this.run.programs) {
      this.drawPrograms(lane);
    } else if (lane.isServer) {
      this.drawStates(lane);
      this.drawWrites(lane);
    } else {
      this.drawOperations(lane);
    }
  }

  /** A bar for each program of a machine. Its color says whether the machine is ready. */
  drawPrograms(lane) {
    const { run, colors } = this;
    const [tracks, { at, rows }] = [run.tracks[lane.node], run.states[lane.node]];
    const [top, height] = [lane.middle - lane.strip / 2, lane.strip / tracks.length];
    const x = (time) => Math.min(Math.max(this.x(this.scale.place(time ?? Infinity)), -4), this.width + 4);
    rows.forEach(({ role, values }, place) => {
      const [from, to, state] = [x(at[place]), x(at[place + 1]), run.texts[values[0]]];
      if (to === from) return;
      if (role === ROLE.down || state === "stopped") {
        this.box(from + 1, top + 1, to - from - 2, lane.strip - 2, colors.paper, colors.down);
        const text = this.fitting([role === ROLE.down ? "no power" : state], to - from - 10);
        if (text) this.text(text, Math.max(from, 0) + 5, lane.middle, { color: colors.down });
      }
      tracks.forEach((track, row) => track.forEach(({ name, command, begin, end }) => {
        const [left, y] = [Math.max(x(begin), from), top + row * height];
        const width = Math.min(x(end), to) - left;
        if (width <= 0) return;
        this.box(left, y, width - 1, height - 1, colors.tones[state.startsWith("ready") ? 2 : 4]);
        const isAmbiguous = tracks.some((other) => other !== track && other[0].name === name);
        const label = isAmbiguous && command.includes(name) ? shorten(command.slice(command.indexOf(name)), 60) : name;
        const text = this.fitting([state !== "ready" && `${label} · ${state}`, label, name], width - 10);
        if (text) this.text(text, Math.max(left, 0) + 5, y + height / 2);
        const lines = () => [`${name} on ${lane.name}: ${state}`, command, `${run.clock(begin)} to ${end === null ? "the end" : run.clock(end)}`];
        this.regions.push({ x: left, y, width, height, lines });
      }));
    });
  }

  /** The state of a server: a strip whose color follows the first field. */
  drawStates(lane) {
    const segments = this.segments[lane.node];
    const top = lane.middle - SIZE.strip / 2;
    let last = -1;
    const begin = Math.max(0, lowerBound(segments.places, this.left) - 1);
    for (let place = begin; place < segments.places.length; place++) {
      const from = segments.places[place];
      if (from > this.right) break;
      const left = Math.max(this.x(from), -4);
      const right = Math.min(this.x(segments.places[place + 1] ?? this.scale.end), this.width + 4);
      if (right < last + NARROW) continue;
      last = right;
      this.drawState(segments.list[place], left, top, right - left);
    }
  }

  drawState({ role, tone, long, short, lines }, left, top, width) {
    const { colors } = this;
    const isDown = role === ROLE.down;
    const isLeader = role === ROLE.leader;
    this.box(left, top, width - 1, SIZE.strip, isDown ? colors.paper : colors.tones[tone]);
    if (isDown) this.box(left + 1, top + 1, width - 3, SIZE.strip - 2, null, colors.down);
    if (isLeader) {
      this.context.fillStyle = colors.ink;
      this.context.fillRect(left, top, Math.max(width - 1, 1), 2.5);
      this.context.fillRect(left, top + SIZE.strip - 2.5, Math.max(width - 1, 1), 2.5);
    }
    const star = isLeader ? "★ " : "";
    const texts = isDown ? ["down"] : [star + long, star + short, star + short.split(" ")[0], star.trim()];
    const text = this.fitting(texts, width - 10);
    const color = isDown ? colors.down : colors.ink;
    if (text) this.text(text, Math.max(left, 0) + 5, top + SIZE.strip / 2 + 0.5, { color });
    this.regions.push({ x: left, y: top, width, height: SIZE.strip, lines });
  }

  drawWrites(lane) {
    const { writes } = this.run;
    const y = lane.middle + SIZE.strip / 2 + 2;
    const { from: starts, to: ends, longest } = this.places.writes;
    // Short writes without a gap between them are one line.
    let line = { left: 0, right: -9 };
    const draw = () => line.right > line.left && this.box(line.left, y, line.right - line.left, 4, this.colors.write);
    const begin = lowerBound(starts, this.left - longest);
    for (let place = lowerBound(lane.writes, begin); place < lane.writes.length; place++) {
      const row = lane.writes[place];
      if (starts[row] > this.right) break;
      if (ends[row] < this.left) continue;
      const left = this.x(starts[row]);
      const right = Math.max(this.x(ends[row]), left + 2);
      const outcome = writes.outcome[row];
      if (outcome !== OUTCOME.done && outcome !== OUTCOME.underWay) {
        this.box(left, y, right - left, 4, this.colors.alarm);
        this.cross(right, y + 2, this.colors.alarm, 3);
      } else if (left < line.right + 1 && right - left < 2 * NARROW) {
        line.right = Math.max(line.right, right);
      } else {
        draw();
        line = { left, right };
      }
      this.regions.push({ x: left, y: y - 2, width: right - left, height: 8, lines: () => this.describeWrite(row) });
    }
    draw();
  }

  describeWrite(row) {
    const { writes, nodes, zones } = this.run;
    const what = `writes ${count(writes.size[row])} bytes to ${zones[writes.zone[row]]}`;
    const outcome = writes.outcome[row];
    const state = outcome === OUTCOME.done ? `durable after ${span(writes.took[row])}` : OUTCOMES[outcome];
    return [`${nodes[writes.node[row]]} ${what}`, state, this.run.clock(writes.at[row])];
  }

  /** The operations of a client, each with a dot at the moment at which it may take effect. */
  drawOperations(lane) {
    const { run } = this;
    const { operations } = run;
    const top = lane.middle - SIZE.bar / 2;
    let last = -9;
    for (const row of lane.operations) {
      const [from, to] = [this.places.operations.from[row], this.places.operations.to[row]];
      if (!this.isVisible(from, to)) continue;
      const isBad = run.conflict.has(row);
      const isMarked = run.marked[operations.text[row]] === 1;
      const left = Math.max(this.x(from), -4);
      const right = Math.min(this.x(to), this.width + 4);
      if (right < last + NARROW && !isBad && !isMarked) continue;
      last = right;
      const stroke = isBad ? this.colors.alarm : isMarked ? this.colors.focus : null;
      this.box(left, top, right - left - 1, SIZE.bar, this.colors.tones[5], stroke);
      const isNumbered = this.causes.some((cause) => cause.lane === lane.node && cause.place === from);
      const indent = isNumbered ? 13 : 5;
      const room = right - left - indent - 5;
      const shown = room < 20 ? null : this.fitting(operationTexts(run, row), room);
      if (shown) this.text(shown, Math.max(left, 0) + indent, lane.middle + 0.5);
      const effect = this.places.effects[row];
      if (!shown && effect >= 0 && right - left > 8) {
        this.context.beginPath();
        this.context.arc(this.x(effect), lane.middle, 2, 0, 7);
        this.context.fillStyle = this.colors.ink;
        this.context.fill();
      }
      this.regions.push({ x: left, y: top, width: right - left, height: SIZE.bar, lines: () => this.describeOperation(row) });
    }
  }

  describeOperation(row) {
    const { run } = this;
    const { operations } = run;
    const open = run.reasons.has(row) ? `${run.clock(run.ends[row])}: it ${run.reasons.get(row)}` : "the end, without an answer";
    const end = operations.returned[row] < 0 ? open : run.clock(operations.returned[row]);
    const lines = [`${run.clientOf(row)} ${operationTexts(run, row)[0]}`, `${run.clock(operations.at[row])} to ${end}`];
    return run.conflict.has(row) ? [...lines, "It contradicts the other marked operations."] : lines;
  }

  /** The first text that fits into this width. */
  fitting(texts, room) {
    return room < 6 ? null : texts.find((text) => text && this.widthOf(text) < room);
  }

  drawMessages() {
    const { messages, marked } = this.run;
    const { from, to, longest } = this.places.messages;
    const [ordinary, strong] = [[], []];
    for (let row = lowerBound(from, this.left - longest); from[row] <= this.right; row++) {
      if (to[row] < this.left || this.hiddenKinds[messages.kind[row]] || this.isFolded(row)) continue;
      if (!this.laneOf[messages.from[row]] || !this.laneOf[messages.to[row]]) continue;
      (marked[messages.text[row]] ? strong : ordinary).push(row);
    }
    this.inView = ordinary.length + strong.length;
    const drawn = ordinary.length > MESSAGES_DRAWN ? this.thinnedOut(ordinary) : ordinary;
    this.leftOut = ordinary.length - drawn.length;
    const behind = this.run.programs ? new Set() : this.requestsBehind(drawn, strong);
    this.context.globalAlpha = 0.25;
    for (const row of behind) this.drawMessage(row, false, false, false);
    this.strokeCollected();
    this.context.globalAlpha = 1;
    const hasHeads = drawn.length < 700;
    const hasLabels = this.run.programs ? hasHeads : this.inView - behind.size < MESSAGES_LABELLED;
    for (const row of drawn) if (!behind.has(row)) this.drawMessage(row, false, hasHeads, hasLabels);
    this.strokeCollected();
    const blue = strong.length > MESSAGES_DRAWN / 5 ? this.thinnedOut(strong) : strong;
    for (const row of blue) if (!behind.has(row)) this.drawMessage(row, true, true, true);
  }

  /**
   * The messages of clients that would cover those between the servers. Of a highlighted request,
   * only the first and the last copy stay in front.
   */
  requestsBehind(ordinary, strong) {
    const { messages, servers } = this.run;
    const isOfClient = (row) => Math.max(messages.from[row], messages.to[row]) >= servers;
    const [plain, marked] = [ordinary, strong].map((rows) => rows.filter(isOfClient));
    const count = plain.length + marked.length;
    if (count <= REQUESTS_PLAIN || count === ordinary.length + strong.length) return new Set();
    const ends = (rows) => new Map(rows.map((row) => [messages.text[row], row])).values();
    const inFront = new Set([...ends(marked), ...ends(marked.toReversed())]);
    return new Set([...plain, ...marked.filter((row) => !inFront.has(row))]);
  }

  /** Of messages between the same nodes at almost the same place, one is enough. */
  thinnedOut(rows) {
    const { messages, nodes } = this.run;
    const last = new Float64Array(nodes.length ** 2).fill(-Infinity);
    return rows.filter((row) => {
      const link = messages.from[row] * nodes.length + messages.to[row];
      const x = this.x(this.places.messages.from[row]);
      if (x - last[link] < CROWDED) return false;
      last[link] = x;
      return true;
    });
  }

  /** Adds a thin line to those that are drawn together, which is much faster. */
  collect(x1, y1, x2, y2, color, dash) {
    const key = `${color} ${dash}`;
    if (!this.collected.has(key)) this.collected.set(key, { color, dash, path: new Path2D() });
    const { path } = this.collected.get(key);
    path.moveTo(x1, y1);
    path.lineTo(x2, y2);
  }

  strokeCollected() {
    const { context } = this;
    context.lineWidth = 1;
    for (const { color, dash, path } of this.collected.values()) {
      context.strokeStyle = color;
      context.setLineDash(dash);
      context.stroke(path);
    }
    context.setLineDash([]);
    this.collected.clear();
  }

  drawMessage(row, isMarked, hasHead, hasLabel) {
    const { messages, texts } = this.run;
    const [from, to] = [this.laneOf[messages.from[row]], this.laneOf[messages.to[row]]];
    const down = to.middle > from.middle ? 1 : -1;
    const outcome = messages.outcome[row] % COPY;
    const isCopy = messages.outcome[row] >= COPY;
    const isLost = outcome !== OUTCOME.done && outcome !== OUTCOME.underWay;
    const x1 = this.x(this.places.messages.from[row]);
    const y1 = from.middle + down * from.strip / 2;
    let x2 = this.x(this.places.messages.to[row]);
    let y2 = to.middle - down * to.strip / 2;
    if (messages.took[row] === 0 && outcome !== OUTCOME.done) {
      x2 = x1 + 14;
      y2 = y1 + (y2 - y1) * SIZE.stub;
    }
    const isQuiet = outcome === OUTCOME.nodeDown;
    const alarm = isQuiet ? this.colors.message : this.colors.alarm;
    const color = isMarked ? this.colors.focus : isLost ? alarm : this.colors.message;
    const dash = isLost ? [4, 3] : isCopy ? [1, 3] : [];
    if (isMarked) this.line(x1, y1, x2, y2, color, 2.2, dash);
    else this.collect(x1, y1, x2, y2, color, dash);
    if (isLost) this.cross(x2, y2, alarm, isQuiet ? 2.5 : isMarked ? 4.5 : 3.5);
    else if (hasHead) this.drawHead(x1, y1, x2, y2, color, isMarked ? 8 : 6);
    this.lines.push({ row, x1, y1, x2, y2 });
    if (hasLabel && this.run.programs) {
      // The label is beside a server, where the lanes have room.
      const [x, y, away] = from.isServer || messages.took[row] === 0 ? [x1, y1, down] : [x2, y2, -down];
      const text = shorten(texts[messages.text[row]].replaceAll("`", ""), 40);
      const shifts = [0, 13 * away, 26 * away];
      this.labels.push({ text, x: x - 2, y: y + 12 * away, shifts, color: isMarked ? color : this.colors.ink, isMarked });
    } else if (hasLabel) {
      const text = shorten(texts[messages.text[row]], isMarked ? 44 : 26);
      this.labels.push({ text, x: (x1 + x2) / 2, y: (y1 + y2) / 2, color: isMarked ? color : this.colors.muted, isMarked });
    }
  }

  drawHead(x1, y1, x2, y2, color, size) {
    const { context } = this;
    const angle = Math.atan2(y2 - y1, x2 - x1);
    context.beginPath();
    context.moveTo(x2, y2);
    for (const side of [-0.38, 0.38]) {
      context.lineTo(x2 - size * Math.cos(angle + side), y2 - size * Math.sin(angle + side));
    }
    context.fillStyle = color;
    context.fill();
  }

  /** Labels of messages, without overlaps. Those about the failing operation come first. */
  drawLabels() {
    const order = this.labels.sort((one, other) => other.isMarked - one.isMarked);
    const last = new Map();
    for (const { text, x, y, shifts, color, isMarked } of order.slice(0, 200)) {
      // A message that goes to all servers, or is repeated, needs one label.
      if (x - (last.get(text) ?? -Infinity) < (this.run.programs ? REPEAT / 4 : REPEAT)) continue;
      const weight = isMarked ? 600 : 400;
      const width = this.widthOf(text, 10.5, weight);
      const place = this.freePlace(x + 5, y - 6, width, 13, shifts);
      if (!place) continue;
      last.set(text, x);
      this.context.strokeStyle = this.colors.paper;
      this.context.lineWidth = 4;
      this.context.lineJoin = "round";
      this.context.textBaseline = "middle";
      this.context.textAlign = "left";
      this.context.font = `${weight} 10.5px ${FONT}`;
      this.context.strokeText(text, place.x, place.y + 6);
      this.text(text, place.x, place.y + 6, { color, size: 10.5, weight });
    }
  }

  /** The first free place near a point, which is taken from now on. */
  freePlace(x, y, width, height, shifts = [0, -9, 9]) {
    if (x < 0 || x + width > this.width) return null;
    for (const shift of shifts) {
      const box = { x, y: y + shift, width, height };
      const isTaken = (other) =>
        other.x < box.x + width && box.x < other.x + other.width &&
        other.y < box.y + height && box.y < other.y + other.height;
      const isOnStrip = this.lanes.some((lane) => Math.abs(lane.middle - box.y - height / 2) < lane.reach);
      if (!isOnStrip && !this.boxes.some(isTaken)) {
        this.boxes.push(box);
        return box;
      }
    }
    return null;
  }

  /** Crashes, restarts, disk faults and turning points. */
  drawEvents() {
    const { events, nodes, texts, marked } = this.run;
    const colors = { [SORT.crash]: this.colors.alarm, [SORT.disk]: this.colors.alarm };
    const begin = lowerBound(this.places.events, this.left);
    const last = nodes.map(() => -Infinity);
    for (let row = begin; row < events.length && this.places.events[row] <= this.right; row++) {
      const lane = this.laneOf[events.node[row]];
      const sort = events.sort[row];
      const isMarked = marked[events.text[row]] === 1;
      if (!lane || !lane.isServer || (sort <= SORT.ordinary && !isMarked)) continue;
      const x = this.x(this.places.events[row]);
      if (x - last[lane.node] < 4 && sort <= SORT.turn) continue;
      last[lane.node] = x;
      const y = lane.middle - lane.strip / 2 - 3;
      if (sort === SORT.crash || sort === SORT.disk) {
        this.cross(x, y, colors[sort], 4);
      } else {
        this.context.beginPath();
        this.context.moveTo(x, y + 3);
        this.context.lineTo(x - 4, y - 4);
        this.context.lineTo(x + 4, y - 4);
        this.context.fillStyle = isMarked ? this.colors.focus : this.colors.ink;
        this.context.fill();
      }
      const lines = () => [`${nodes[events.node[row]]} ${texts[events.text[row]]}`, this.run.clock(events.at[row])];
      this.regions.push({ x: x - 5, y: y - 5, width: 10, height: 10, lines });
    }
  }

  drawFinding() {
    const { finding } = this.run;
    if (!finding || finding.at === undefined) return;
    const x = this.x(this.scale.place(finding.at));
    if (x < -1 || x > this.width + 1) return;
    this.line(x, SIZE.axis - 4, x, this.height, this.colors.alarm, 2);
    const name = propertyName(finding);
    const width = this.widthOf(name, 11, 600) + 12;
    const left = Math.min(Math.max(x - width / 2, 0), this.width - width);
    this.box(left, 1, width, 19, this.colors.alarm);
    this.text(name, left + 6, 11, { color: this.colors.paper, weight: 600 });
  }

  /** Numbers that link the diagram to the list of causes. */
  drawCauses() {
    const taken = [];
    for (const { place, lane, number } of this.causes) {
      if (!this.isVisible(place, place)) continue;
      const y = this.badgeHeight(lane);
      let x = this.x(place);
      const aside = x > this.width - 60 ? -19 : 19;
      while (taken.some((other) => Math.abs(other.x - x) < 19 && Math.abs(other.y - y) < 17)) x += aside;
      taken.push({ x, y });
      this.boxes.push({ x: x - 10, y: y - 10, width: 20, height: 20 });
      this.context.beginPath();
      this.context.arc(x, y, SIZE.badge, 0, 7);
      this.context.fillStyle = this.colors.ink;
      this.context.fill();
      this.text(String(number), x, y + 0.5, { color: this.colors.paper, weight: 700, align: "center" });
    }
  }

  /** Above the state of a server, on the operation of a client, or below the faults. */
  badgeHeight(node) {
    const lane = this.laneOf[node];
    if (!lane) return SIZE.axis + this.bandsHeight;
    return lane.isServer ? lane.middle - lane.strip / 2 - 13 : lane.middle;
  }

  drawCursor() {
    const x = this.x(this.scale.place(this.cursor));
    if (x < -1 || x > this.width + 1) return;
    this.line(x, SIZE.axis - 6, x, this.height, this.colors.ink, 1.2, [5, 3]);
    this.context.beginPath();
    this.context.moveTo(x - 6, SIZE.axis - 8);
    this.context.lineTo(x + 6, SIZE.axis - 8);
    this.context.lineTo(x, SIZE.axis);
    this.context.fillStyle = this.colors.ink;
    this.context.fill();
  }

  /** The description of what is at a point. */
  at(x, y) {
    const inside = (region) =>
      x >= region.x - 1 && x <= region.x + region.width + 1 && y >= region.y && y <= region.y + region.height;
    const region = this.regions.findLast(inside);
    if (region) return region.lines();
    let [nearest, least] = [null, 6];
    for (const line of this.lines) {
      const away = distance(x, y, line);
      if (away < least) [nearest, least] = [line.row, away];
    }
    return nearest === null ? null : this.describe(nearest);
  }

  describe(row) {
    const { messages, nodes, texts, kinds } = this.run;
    const outcome = OUTCOMES[messages.outcome[row] % COPY];
    const copy = messages.outcome[row] >= COPY ? " (a duplicate)" : "";
    const took = messages.took[row] > 0 ? ` after ${span(messages.took[row])}` : "";
    const text = texts[messages.text[row]];
    return [
      `${nodes[messages.from[row]]} → ${nodes[messages.to[row]]}  ${kinds[messages.kind[row]]}${copy}`,
      text,
      `sent at ${this.run.clock(messages.at[row])}, ${outcome}${took}`,
    ];
  }
}

/** An operation with its answer, in full and shortened. */
function operationTexts(run, row) {
  const answer = run.texts[run.operations.answer[row]];
  const text = run.texts[run.operations.text[row]] + (answer === "" ? "" : ` → ${answer}`);
  return [text, shorten(text, 24), shorten(text, 12)];
}

/** The distance of a point from a line. */
function distance(x, y, { x1, y1, x2, y2 }) {
  const [width, height] = [x2 - x1, y2 - y1];
  const share = ((x - x1) * width + (y - y1) * height) / (width * width + height * height || 1);
  const nearest = Math.min(Math.max(share, 0), 1);
  return Math.hypot(x - x1 - nearest * width, y - y1 - nearest * height);
}
