/** The page of one finding of `protosim crash`. */
function crashPage(data) {
  const { finding } = data;
  const facts = `${data.command} · ${finding.class} · ${finding.signatures.join(" ")}`;
  const part = (title, text, attributes) => text && make("div", attributes, make("h2", {}, title), make("p", {}, withCode(text)));
  return [
    make(
      "header", {}, make("span", { class: `verdict ${data.verdict === "FAIL" ? "fail" : "unknown"}` }, data.verdict),
      make("span", { class: "facts" }, facts),
      make("button", { class: "theme", title: "Light or dark", click: changeTheme }, "◐"),
    ),
    make(
      "section", { class: "summary crash" },
      make(
        "div", {}, make("h1", {}, data.headline), make("p", {}, finding.example),
        make("div", { class: "evidence" }, make("pre", {}, finding.evidence.join("\n"))),
      ),
      make(
        "div", {}, part(finding.proof ? "Cause" : "Cause (a guess)", finding.explanation), part("Proof", finding.proof),
        part("Likely fix (not tested)", finding.fix, { "data-part": "fix" }),
        part("Also for", finding.paths.slice(1).join(", ")), part("Happens on", finding.file_systems), part("Hint", finding.hint),
      ),
    ),
    make("section", { class: "window" }, make("h2", {}, "The unsafe window"), unsafePoints(finding.calls, data.points), windowCalls(finding.window)),
    make("section", {}, make("h2", {}, "What was tested"), make("p", {}, data.verdict_line)),
    commands(data),
  ];
}

/** The whole run as a bar, with a mark for each crash point at which a fault was found to do this harm. */
function unsafePoints(unsafe, points) {
  const mark = (number) => make("i", { title: `call ${number}`, style: `left:${((number - 1) / points) * 100}%;width:${100 / points}%` });
  const caption = `This happened at ${count(unsafe.length)} of the run's ${counted(points, "crash point")}.`;
  return [make("div", { class: "points" }, unsafe.map(mark)), make("p", { class: "note" }, caption)];
}

/** The calls around the window, with a gap wherever some are left out. */
function windowCalls(calls) {
  const row = (attributes, cells) => make("tr", attributes, cells.map((cell) => make("td", {}, cell)));
  const rows = calls.map((call, place) => [
    place > 0 && calls[place - 1].number + 1 < call.number && row({}, ["", "…", "", ""]),
    row({ class: call.is_unsafe && "unsafe" }, [count(call.number), call.text, call.source, call.is_unsafe && "unsafe"]),
  ]);
  const head = make("thead", {}, make("tr", {}, ["call", "effect", "made in", "a fault here is"].map((title) => make("th", {}, title))));
  return make("div", { class: "wide" }, make("table", {}, head, rows));
}
