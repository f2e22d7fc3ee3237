/** The data of the page: compressed JSON. */
async function readData() {
  const text = document.getElementById("data").textContent;
  const { body } = await fetch(`data:application/gzip;base64,${text}`);
  return new Response(body.pipeThrough(new DecompressionStream("gzip"))).json();
}

/** Builds the page for the data that it contains. */
async function main() {
  const data = await readData();
  const page = make("main", {});
  document.body.append(page);
  const layOut = { sweep: sweepPage, crash: crashPage }[data.kind];
  page.append(...(layOut ? layOut(data) : runPage(new Run(data))));
}

/** The page of a simulated run. */
function runPage(run) {
  const diagram = new Diagram(run);
  const plot = run.programs && run.operations.length > 0 ? new RequestPlot(run, diagram) : null;
  const repaint = () => {
    plot?.draw();
    diagram.painter.readColors();
    diagram.draw();
  };
  window.addEventListener("theme", repaint);
  window.addEventListener("beforeprint", () => {
    document.documentElement.dataset.theme = "light";
    diagram.painter.readColors();
    diagram.drawNow();
    plot?.draw();
  });
  window.addEventListener("resize", () => diagram.rearrange());
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", repaint);
  // A cluster that fails in its boot has no run to show.
  const hasRun = !run.programs || run.steps > 0;
  const hasDiagram = hasRun && !run.isTestWithoutServices;
  return [
    header(run),
    summary(run, diagram),
    hasDiagram && diagram.element,
    hasDiagram && stateTable(run, diagram),
    plot?.element,
    run.programs && !(run.isTestWithoutServices && run.finding) && propertySection(run),
    logSection(run, diagram),
    operationsSection(run, diagram),
    commands(run),
    run.programs && hasRun && stopBar(run, diagram),
  ].filter(Boolean);
}

main();
