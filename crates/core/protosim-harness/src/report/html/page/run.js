/** The columns of the rows that the simulator writes: see `diagram.rs`. */
const COLUMNS = {
  messages: ["at", "took", "from", "to", "kind", "text", "outcome"],
  writes: ["at", "took", "node", "zone", "size", "outcome"],
  events: ["at", "node", "text", "sort"],
  logs: ["at", "node", "text"],
  abandoned: ["at", "node", "text"],
  operations: ["lane", "at", "returned", "text", "answer"],
};

/** What became of a message or a write. */
const OUTCOME = { underWay: 0, done: 1, lost: 2, cutOff: 3, nodeDown: 4, torn: 5, late: 6, kept: 7 };
const OUTCOMES = [
  "under way", "arrived", "lost", "cut off by a fault", "not received: the node is down",
  "torn by a crash", "continues after the crash", "kept by the crash",
];
const COPY = 16;

/** How much an event matters. */
const SORT = { minor: 0, ordinary: 1, turn: 2, crash: 3, restart: 4, disk: 5 };

/** What a server is. */
const ROLE = { down: 0, follower: 1, leader: 2 };

/** Turns rows into one list for each column. */
function table(rows, names) {
  const length = rows.length / names.length;
  const columns = { length };
  names.forEach((name, column) => {
    const values = new Float64Array(length);
    for (let row = 0; row < length; row++) values[row] = rows[row * names.length + column];
    columns[name] = values;
  });
  return columns;
}

/** The data of a page with a diagram: a simulated run, or a history that was checked. */
class Run {
  constructor(data) {
    const rows = data.rows ?? {};
    Object.assign(this, data);
    this.messages = table(rows.messages ?? [], COLUMNS.messages);
    this.writes = table(rows.writes ?? [], COLUMNS.writes);
    this.events = table(rows.events ?? [], COLUMNS.events);
    this.logs = table(rows.logs ?? [], COLUMNS.logs);
    this.operations = table(data.clients.operations, COLUMNS.operations);
    this.bands = rows.bands ?? [];
    this.phases = rows.phases ?? [];
    this.fields = rows.states?.fields ?? [];
    this.begins = rows.begins ?? 0;
    this.states = this.#statesByServer(rows.states?.rows ?? []);
    this.end = this.#lastMoment();
    this.conflict = new Set(data.clients.conflict);
    this.bands = this.bands.filter(({ begin }) => !this.programs || begin <= this.end);
    this.tracks = this.#tracksByServer(rows.programs ?? []);
    this.#endRequests(table(rows.abandoned ?? [], COLUMNS.abandoned));
    this.isChatter = findChatter(this);
    this.findWords();
    this.moments = this.#moments();
  }

  /** Whether this is the run of a test command without services. Its user has set up no cluster. */
  get isTestWithoutServices() {
    return Boolean(this.programs?.tested_command) && this.servers === 0;
  }

  /** A time as people read it. */
  clock(time) {
    return moment(time);
  }

  /** The same time on a correct wall clock, as services write it into their logs. */
  utc(sinceStart) {
    const time = sinceStart + (this.programs?.boot_ns ?? 0);
    const micros = String(Math.floor(time / 1e3) % 1e3).padStart(3, "0");
    return new Date(this.epoch_ms + Math.floor(time / 1e6)).toISOString().replace("Z", `${micros}Z`);
  }

  /** The name of the client that requested an operation. */
  clientOf(row) {
    return this.nodes[this.operations.lane[row]];
  }

  /** For each server: the times of its states, and the states. */
  #statesByServer(rows) {
    const states = Array.from({ length: this.servers }, () => ({ at: [], rows: [] }));
    const width = 3 + this.fields.length;
    for (let row = 0; row < rows.length; row += width) {
      const server = states[rows[row + 1]];
      server.at.push(rows[row]);
      server.rows.push({ role: rows[row + 2], values: rows.slice(row + 3, row + width) });
    }
    return states;
  }

  /** For each server: its programs, in as few rows as possible. */
  #tracksByServer(programs) {
    const servers = Array.from({ length: this.servers }, () => []);
    for (const program of programs) {
      const free = servers[program.node].find((track) => !isDuring(track.at(-1), program.begin));
      if (free) free.push(program);
      else servers[program.node].push([program]);
    }
    return servers;
  }

  /** Finds when the client stopped waiting for each request, and why if it has no answer. */
  #endRequests(abandoned) {
    const { at, lane, returned } = this.operations;
    this.reasons = new Map();
    this.ends = returned.map((time, row) => {
      if (time >= 0) return time;
      const place = this.programs ? abandoned.node.indexOf(lane[row], lowerBound(abandoned.at, at[row] + 1)) : -1;
      if (place >= 0) this.reasons.set(row, this.texts[abandoned.text[place]]);
      return Math.min(abandoned.at[place] ?? Infinity, this.end);
    });
  }

  /** The outcome of a program's request: one of the keys of `RESULTS`. */
  resultOf(row) {
    if (this.operations.returned[row] < 0) return "unknown";
    return /^failed($| \()/.test(this.texts[this.operations.answer[row]]) ? "failed" : "ok";
  }

  faultsAt(time) {
    return this.bands.filter((band) => isDuring(band, time));
  }

  #lastMoment() {
    let end = this.finding?.at ?? this.virtual_ns ?? 0;
    for (const time of this.operations.returned) end = Math.max(end, time);
    for (const time of this.operations.at) end = Math.max(end, time);
    return end;
  }

  /** Finds the texts about the failing operation, or about what the reader searches. */
  findWords() {
    const words = this.finding?.words ?? [];
    const operations = this.finding ? this.#operationsInFinding() : [];
    this.marked = this.matching(this.programs ? this.#idsInFinding() : [...words, ...operations]);
  }

  /** The IDs of jobs in the headline of the finding, and the statements of its likely cause. */
  #idsInFinding() {
    const statements = this.programs.suspects.flatMap(({ what }) => what.match(/← \S+ (`.*\d.*`)/)?.[1] ?? []);
    return [...statements, ...(this.finding?.headline.match(/(?<![.\d])\d{5,}/g) ?? [])];
  }

  /** The operations whose text is in the finding. Short and frequent ones say nothing. */
  #operationsInFinding() {
    const found = new Set();
    for (const text of this.operations.text) {
      const words = this.texts[text];
      if (words.length > 3 && this.finding.message.includes(words)) found.add(words);
    }
    return [...found];
  }

  /** For each text, whether it contains one of these phrases as whole words. */
  matching(phrases) {
    const literal = (phrase) => phrase.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
    const found = new Uint8Array(this.texts.length);
    if (phrases.length === 0) return found;
    const pattern = new RegExp(`(^|[^\\w])(${phrases.map(literal).join("|")})(?![\\w])`, "i");
    this.texts.forEach((text, place) => (found[place] = pattern.test(text) ? 1 : 0));
    return found;
  }

  /** The moments at which a state changed or something new happened, in order. */
  #moments() {
    const times = new Set(this.states.flatMap((server) => server.at));
    const { events, operations } = this;
    const known = new Set();
    for (let event = 0; event < events.length; event++) {
      const what = events.text[event] * this.nodes.length + events.node[event];
      // A program may sync a thousand files in a row.
      const isNew = !this.programs && events.sort[event] !== SORT.minor && !known.has(what);
      if (isNew || events.sort[event] > SORT.ordinary) times.add(events.at[event]);
      known.add(what);
    }
    for (let place = 0; place < operations.length; place++) {
      times.add(operations.at[place]);
      if (operations.returned[place] >= 0) times.add(operations.returned[place]);
    }
    for (const { at } of [...this.causes, ...(this.programs?.suspects ?? [])]) times.add(at);
    if (this.finding) times.add(this.finding.at);
    return Float64Array.from(times).sort();
  }

  /** The state of a server at a time, and the place of that state in its list. */
  stateAt(server, time) {
    const { at, rows } = this.states[server];
    let place = lowerBound(at, time);
    while (place < at.length && at[place] === time) place++;
    return { state: rows[place - 1], before: rows[place - 2], since: at[place - 1] };
  }

  /**
   * The times that need room on the axis: those at which something changes. Heartbeats that change
   * nothing share the room of a pause.
   */
  times() {
    const bands = this.bands.flatMap((band) => [band.begin, band.end ?? band.begin]);
    const sent = this.fields.length > 0 && !this.programs ? [] : this.messages.at.filter((_, row) => !this.isChatter[row]);
    return [...this.moments, ...bands, ...sent, this.begins, this.end];
  }
}
