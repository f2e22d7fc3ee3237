"use strict";

/** Operations with their real times, one lane for each process, and faults as lines. */

const ROW = 22, LEFT = 110, TOP = 40, LISTED = 60, DRAWN = 4000, SVG = "http:" + "//www.w3.org/2000/svg";

function make(name, attributes, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(key, value);
    else if (value !== false) element.setAttribute(key, value);
  }
  element.append(...children.flat().filter((child) => child !== null && child !== undefined));
  return element;
}

function draw(name, attributes, text) {
  const element = document.createElementNS(SVG, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  if (text !== undefined) element.textContent = text;
  return element;
}

async function readData() {
  const text = document.getElementById("data").textContent;
  const { body } = await fetch(`data:application/gzip;base64,${text}`);
  return new Response(body.pipeThrough(new DecompressionStream("gzip"))).json();
}

/** Writes times as the file has them. Those since 1970 get a date, so that logs can be compared. */
class Clock {
  constructor(start) {
    this.start = BigInt(start);
    const isDate = (unit) => this.start / unit > 1_200_000_000_000n && this.start / unit < 2_500_000_000_000n;
    /** How many units of the file are a millisecond. */
    this.unit = [1n, 1_000n, 1_000_000n].find(isDate);
  }

  text(time) {
    const exact = this.start + BigInt(Math.round(time));
    if (this.unit === undefined) return String(exact);
    const date = new Date(Number(exact / this.unit)).toISOString().replace("T", " ").slice(0, -1);
    return date + (this.unit > 1n ? String(exact % this.unit).padStart(String(this.unit).length - 1, "0") : "");
  }

  /** The time without the date. */
  short(time) {
    return this.unit === undefined ? this.text(time) : this.text(time).slice(11);
  }
}

/** Puts each process on the first lane that is free at its time. */
function arrange(operations, end) {
  const lives = new Map();
  for (const { process, call, return: back } of operations) {
    const life = lives.get(process) ?? [call, call];
    lives.set(process, [Math.min(life[0], call), Math.max(life[1], back ?? end)]);
  }
  const ends = [], lanes = new Map();
  for (const [process, [begin, last]] of [...lives].sort((a, b) => a[1][0] - b[1][0])) {
    let lane = ends.findIndex((other) => other < begin);
    if (lane < 0) lane = ends.push(last) - 1;
    ends[lane] = last;
    lanes.set(process, lane);
  }
  return { lanes, count: ends.length };
}

class Chart {
  constructor(data, select) {
    Object.assign(this, { data, select, clock: new Clock(data.start) });
    const times = data.operations.flatMap((it) => [it.call, it.return ?? it.call]);
    this.first = times.reduce((a, b) => Math.min(a, b), Infinity);
    this.last = times.reduce((a, b) => Math.max(a, b), -Infinity);
    this.last = Math.max(this.last, this.first + 1);
    this.arranged = arrange(data.operations, this.last);
    this.rank = (index) => (index === data.unplaced ? "unplaced" : data.conflict.includes(index) ? "conflict" : "");
    this.svg = draw("svg", {});
    this.element = make("div", { class: "chart" }, this.svg);
    this.svg.addEventListener("wheel", (event) => {
      event.preventDefault();
      this.zoom(event.deltaY > 0 ? 1.25 : 0.8, event.offsetX);
    }, { passive: false });
    let from = null;
    this.svg.addEventListener("pointerdown", (event) => { from = event.offsetX; });
    this.svg.addEventListener("pointermove", (event) => {
      if (from === null || event.buttons === 0) return;
      this.move((from - event.offsetX) / this.width);
      from = event.offsetX;
    });
    this.focus();
  }

  get width() {
    return Math.max(this.svg.clientWidth - LEFT - 10, 200);
  }

  /** Shows the contradiction, or everything. */
  focus() {
    const shown = this.data.conflict.map((index) => this.data.operations[index]);
    if (shown.length === 0) return this.show(this.first, this.last);
    const begin = Math.min(...shown.map((it) => it.call));
    const end = Math.max(...shown.map((it) => it.return ?? it.call));
    const margin = Math.max((end - begin) / 5, 1);
    this.show(begin - margin, end + margin);
  }

  show(begin, end) {
    [this.begin, this.end] = [begin, Math.max(end, begin + 1)];
    this.paint();
  }

  zoom(factor, x = LEFT + this.width / 2) {
    const middle = this.begin + ((x - LEFT) / this.width) * (this.end - this.begin);
    this.show(middle - (middle - this.begin) * factor, middle + (this.end - middle) * factor);
  }

  move(share) {
    const way = share * (this.end - this.begin);
    this.show(this.begin + way, this.end + way);
  }

  paint() {
    const { operations, faults } = this.data;
    const { lanes, count } = this.arranged;
    const place = (time) => LEFT + ((time - this.begin) / (this.end - this.begin)) * this.width;
    const parts = [];
    const visible = [...operations.keys()].filter((index) => {
      const it = operations[index];
      return it.call <= this.end && (it.return ?? this.last) >= this.begin;
    });
    const used = new Set(visible.map((index) => lanes.get(operations[index].process)));
    const rows = new Map([...Array(count).keys()].filter((lane) => used.has(lane)).map((lane, row) => [lane, row]));
    const height = TOP + Math.max(rows.size, 1) * ROW + 6;
    this.svg.setAttribute("height", height);
    for (let tick = 0; tick <= 5; tick++) {
      const time = Math.round(this.begin + ((this.end - this.begin) * tick) / 5);
      const anchor = tick === 0 ? "start" : tick === 5 ? "end" : "middle";
      parts.push(draw("text", { x: place(time), y: 14, "text-anchor": anchor }, this.clock.short(time)));
    }
    const names = new Map();
    for (const index of visible.slice(0, DRAWN)) {
      const it = operations[index];
      const lane = lanes.get(it.process);
      const y = TOP + rows.get(lane) * ROW;
      names.set(lane, names.has(lane) && names.get(lane) !== it.process ? "…" : it.process);
      const [left, right] = [Math.max(place(it.call), LEFT), Math.min(place(it.return ?? this.end), LEFT + this.width)];
      const rank = [this.rank(index), it.return === null && "open"].filter(Boolean).join(" ");
      const bar = draw("rect", { class: `bar ${rank}`, x: left, y: y + 3, width: Math.max(right - left, 2), height: ROW - 6, rx: 2 });
      const server = it.server && `\nserver ${it.server}`;
      bar.append(draw("title", {}, `line ${it.line}, process ${it.process}${server}\n${it.words}\n${this.clock.text(it.call)} to ${it.return === null ? "?" : this.clock.text(it.return)}`));
      bar.addEventListener("click", () => this.select(index));
      parts.push(bar);
      if (right - left > 30) {
        const letters = Math.floor((right - left) / 7.4);
        const text = draw("text", { x: left + 4, y: y + 15, "pointer-events": "none" }, it.words.slice(0, letters));
        parts.push(text);
      }
    }
    for (const [lane, row] of rows) {
      const y = TOP + row * ROW;
      parts.unshift(draw("line", { class: "lane", x1: 0, x2: LEFT + this.width, y1: y, y2: y }));
      parts.push(draw("text", { x: 4, y: y + 15 }, `process ${names.get(lane) ?? ""}`.slice(0, 14)));
    }
    for (const [at, words] of faults.filter(([at]) => at >= this.begin && at <= this.end).slice(0, 200)) {
      const x = place(at);
      const line = draw("line", { class: "fault", x1: x, x2: x, y1: 20, y2: height });
      line.append(draw("title", {}, `${this.clock.text(at)}: ${words}`));
      parts.push(line, draw("text", { x: x + 3, y: 30 }, words.slice(0, 24)));
    }
    this.svg.replaceChildren(...parts);
  }
}

function table(data, chart) {
  const body = make("tbody", {});
  const head = ["line", "process", "server", "from", "to", "operation"].map((name) => make("th", {}, name));
  const fill = (middle) => {
    const order = [...data.operations.keys()].sort((a, b) => data.operations[a].call - data.operations[b].call);
    const at = Math.max(order.indexOf(middle) - LISTED / 2, 0);
    body.replaceChildren(...order.slice(at, at + LISTED).map((index) => {
      const it = data.operations[index];
      const [from, to] = [it.call, it.return].map((time) => (time === null ? "no return" : chart.clock.text(time)));
      const cells = [it.line, it.process, it.server, from, to, it.words];
      const centre = () => chart.show(it.call - (chart.end - chart.begin) / 2, it.call + (chart.end - chart.begin) / 2);
      return make("tr", { class: chart.rank(index), click: centre }, cells.map((cell) => make("td", {}, String(cell))));
    }));
  };
  return { fill, element: make("table", {}, make("thead", {}, make("tr", {}, head)), body) };
}

async function main() {
  const data = await readData();
  const page = document.querySelector("main");
  const fails = data.conflict.length > 0;
  const reasons = data.reasons.map((reason) => make("p", {}, reason));
  let list = null;
  const chart = new Chart(data, (index) => list.fill(index));
  list = table(data, chart);
  const button = (name, action) => make("button", { click: action }, name);
  page.append(...[
    make("header", { class: fails ? "fail" : "" },
      make("h1", {}, data.name, " ", make("span", { class: "verdict" }, data.verdict)),
      make("p", { class: "facts" }, `${data.format} · ${data.operations.length + data.omitted} operations`)),
    reasons.length > 0 ? make("section", { class: "reasons" }, reasons) : null,
    make("h2", {}, "Operations in real time"),
    make("div", { class: "tools" },
      fails ? button("Contradiction", () => chart.focus()) : null,
      button("All", () => chart.show(chart.first, chart.last)),
      button("−", () => chart.zoom(1.6)), button("+", () => chart.zoom(0.625)),
      button("◀", () => chart.move(-0.4)), button("▶", () => chart.move(0.4)),
      make("span", { class: "note" }, "Times are those of the file. Dashed lines are faults. Drag, scroll and click.")),
    chart.element,
    data.omitted > 0 ? make("p", { class: "note" }, `${data.omitted} operations far from the contradiction are left out`) : null,
    make("h2", {}, "Around the selected operation"),
    make("div", { style: "overflow-x:auto" }, list.element),
    data.notes.length > 0 ? make("h2", {}, "Assumed") : null,
    ...data.notes.map((note) => make("p", {}, note)),
  ].filter((part) => part !== null));
  chart.focus();
  list.fill(data.unplaced ?? data.conflict[0] ?? 0);
  window.addEventListener("resize", () => chart.paint());
}

main();
