const sample = [...evidence(SAMPLE.parts, {}).children].map((part) => part.outerHTML);
return {
  page: one("main").textContent,
  cells: texts("[data-part=timeline] td"),
  logs: texts(".logs li"),
  sample: sample.join("\n").replaceAll("<tr>", "\n  <tr>"),
};
