/** The kinds of packets that only open, confirm or close a connection. */
const TRANSPORT = ["Syn", "SynAck", "Ack", "Fin"];

/** A heartbeat is sent at least this often, and for at least this share of the run. */
const HEARTBEAT = { times: 5, share: 0.25 };

/** A message may be the effect of a request until that succeeds, and for at least this many ns. */
const REACTION = 50e6;

/**
 * For each packet of programs, whether it is idle chatter: the bookkeeping of TCP, or a message that
 * servers keep exchanging whether or not a client has asked for something.
 */
function findChatter(run) {
  const { messages, operations, texts, kinds, servers } = run;
  const isChatter = new Uint8Array(messages.length);
  if (!run.programs) return isChatter;
  const ids = (text) => text.match(/\d{5,}/g) ?? [];
  const requested = new Set([...new Set(operations.text)].flatMap((text) => ids(texts[text])));
  const causes = new Set([...run.causes, ...run.programs.suspects].map(({ at }) => at));
  const [shapes, groups] = [[], new Map()];
  const shapeOf = (text) => {
    if (ids(text).some((id) => requested.has(id))) return "";
    // Of binary data, only the size is known.
    return text.startsWith("`") ? text.replace(/[\da-f]*\d[\da-f]*/g, "0").slice(0, 32) : text;
  };
  for (let row = 0; row < messages.length; row++) {
    if (TRANSPORT.includes(kinds[messages.kind[row]])) {
      isChatter[row] = 1;
    } else if (Math.max(messages.from[row], messages.to[row]) < servers && !causes.has(messages.at[row] + messages.took[row])) {
      shapes[messages.text[row]] ??= shapeOf(texts[messages.text[row]]);
      const shape = shapes[messages.text[row]];
      if (!groups.has(shape)) groups.set(shape, []);
      groups.get(shape).push(row);
    }
  }
  let latest = 0;
  const busyUntil = operations.at.map((at, row) => (latest = Math.max(latest, at + REACTION, run.resultOf(row) === "ok" ? run.ends[row] : 0)));
  const isReaction = (row) => messages.at[row] <= busyUntil[lowerBound(operations.at, messages.at[row] + 1) - 1];
  for (const [shape, rows] of groups) {
    const unasked = rows.filter((row) => !isReaction(row));
    const lasts = messages.at[unasked.at(-1)] - messages.at[unasked[0]] >= (run.end - run.begins) * HEARTBEAT.share;
    if (shape && lasts && unasked.length >= Math.max(HEARTBEAT.times, rows.length / 2)) {
      for (const row of rows) isChatter[row] = 1;
    }
  }
  // The head of a request stays with its body.
  for (let row = messages.length - 2; row >= 0; row--) {
    if (["at", "from", "to", "kind"].every((column) => messages[column][row] === messages[column][row + 1])) isChatter[row] &= isChatter[row + 1];
  }
  return isChatter;
}
