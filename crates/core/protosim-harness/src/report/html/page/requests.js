/** The size and the margins of the plot of requests, and the reach of the pointer, in pixels. */
const PLOT = { height: 130, left: 56, right: 12, bottom: 20, reach: 8 };

/** The outcomes of a request, with the names of their colors and their symbols. */
const RESULTS = { ok: ["write", "●"], failed: ["alarm", "✕"], unknown: ["focus", "▲"] };

/** Plots the latency and the outcome of each request over time, with the faults shaded. */
class RequestPlot {
  constructor(run, diagram) {
    Object.assign(this, { run, diagram });
    this.requests = Array.from(run.operations.at, (at, row) => ({ row, at, latency: Math.max(run.ends[row] - at, 1e3), result: run.resultOf(row) }));
    this.canvas = make("canvas", {
      "aria-label": "Request latency over time", style: `height:${PLOT.height + diagram.bandsHeight}px`,
      click: (event) => diagram.travel(this.requestAt(event)?.at ?? this.timeAt(event.offsetX)),
      pointermove: (event) => (this.canvas.title = this.describe(event).join("\n")),
    });
    this.painter = new Painter(this.canvas, run);
    this.cursor = make("i", { class: "cursor" });
    this.element = make("section", { class: "requests" }, this.title(), make("div", {}, this.canvas, this.cursor));
    diagram.listeners.push(() => this.moveCursor());
    new ResizeObserver(() => this.draw()).observe(this.canvas);
  }

  title() {
    const having = (result) => this.requests.filter((request) => request.result === result);
    const keys = Object.entries(RESULTS).map(([result, [color, symbol]]) => make(
      "span", {}, make("b", { style: `color:var(--${color})` }, symbol), ` ${count(having(result).length)} ${result}`,
    ));
    const latencies = Float64Array.from(having("ok"), ({ latency }) => latency).sort();
    return make(
      "h2", {}, "Requests", keys,
      this.run.conflict.size > 0 && make("span", {}, make("b", { class: "culprit" }, "◯"), " in the contradiction"),
      latencies.length > 0 && make("span", {}, `median ${span(latencies[latencies.length >> 1])}, slowest ok ${span(latencies.at(-1))}`),
    );
  }

  x(time) {
    return PLOT.left + (time / (this.run.end || 1)) * (this.canvas.clientWidth - PLOT.left - PLOT.right);
  }

  timeAt(x) {
    return ((x - this.x(0)) / (this.x(this.run.end) - this.x(0))) * this.run.end;
  }

  requestAt({ offsetX, offsetY }) {
    const away = ({ x, y }) => Math.hypot(x - offsetX, y - offsetY);
    return this.requests.filter((request) => away(request) < PLOT.reach).sort((one, other) => away(one) - away(other))[0];
  }

  describe(event) {
    const request = this.requestAt(event);
    if (request) return [...this.painter.describeOperation(request.row), span(request.latency)];
    return this.run.faultsAt(this.timeAt(event.offsetX)).map(({ text }) => text);
  }

  moveCursor() {
    this.cursor.style.left = `${this.x(this.diagram.cursor)}px`;
  }

  draw() {
    const { painter, run, requests, diagram } = this;
    painter.readColors();
    painter.clear();
    const { colors, context } = painter;
    const [top, bottom] = [diagram.bandsHeight + 8, painter.height - PLOT.bottom];
    const powers = Float64Array.from(requests, ({ latency }) => Math.log10(latency)).sort();
    const [low, high] = [Math.floor(powers[0]), Math.floor(powers.at(-1)) + 1];
    const y = (power) => bottom - ((power - low) / (high - low)) * (bottom - top);
    for (let power = low; power <= high; power++) {
      painter.line(PLOT.left, y(power), this.x(run.end), y(power), colors.line);
      painter.text(span(10 ** power).replace(/\.0+ /, " "), PLOT.left - 8, y(power), { color: colors.muted, align: "right" });
    }
    const unit = 10 ** Math.floor(Math.log10((run.end || 1) / 10));
    const step = [1, 2, 5, 10].map((times) => times * unit).find((step) => run.end / step <= 10);
    for (let time = 0; time <= run.end; time += step) {
      painter.text(`${time / 1e9} s`, this.x(time), bottom + 13, { color: colors.muted, align: "center" });
    }
    this.drawFaults(bottom);
    if (run.finding) painter.line(this.x(run.finding.at), 0, this.x(run.finding.at), bottom, colors.alarm, 2);
    const taken = new Set();
    for (const request of requests) {
      Object.assign(request, { x: this.x(request.at), y: y(Math.log10(request.latency)) });
      const place = `${request.result} ${request.x >> 1} ${request.y >> 1}`;
      const [color, symbol] = RESULTS[request.result];
      if (!taken.has(place)) painter.text(symbol, request.x, request.y, { color: colors[color], size: 9, weight: 700, align: "center" });
      taken.add(place);
    }
    Object.assign(context, { strokeStyle: colors.alarm, lineWidth: 2 });
    for (const row of run.conflict) {
      context.beginPath();
      context.arc(requests[row].x, requests[row].y, 7, 0, 7);
      context.stroke();
    }
    this.moveCursor();
  }

  drawFaults(bottom) {
    const { painter, run } = this;
    for (const { band, row, isCrowded } of this.diagram.bands) {
      const left = this.x(band.begin);
      const width = Math.max(this.x(Math.min(band.end ?? run.end, run.end)) - left, 2);
      const top = row * SIZE.band;
      painter.context.globalAlpha = 0.14;
      painter.box(left, top, width, bottom - top, painter.colors.fault);
      painter.context.globalAlpha = 1;
      painter.box(left, top, width, SIZE.band - 3, painter.colors.fault);
      const text = painter.fitting([band.text, band.text.split(" ")[0]], width - 6);
      if (text && !isCrowded) painter.text(text, left + 3, top + SIZE.band / 2 - 1, { color: ON_FAULT });
    }
  }
}
