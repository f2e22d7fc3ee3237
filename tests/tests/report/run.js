const messages = () => Number.parseInt(one(".status").textContent.replace(",", ""), 10);
const commit = () => {
  const column = texts(".states thead th").indexOf("commit");
  return Math.max(...all(".states tbody tr").map((row) => Number(row.children[column].textContent))).toString();
};
const isInside = (element) => element.getBoundingClientRect().bottom <= window.innerHeight;
const picture = () => one(".lanes canvas").toDataURL();
const found = {
  verdict: one(".verdict").textContent,
  title: one("h1").textContent,
  isVisible: isInside(one("h1")) && isInside(one(".violation")) && isInside(one(".lanes canvas")),
  lanes: all(".names div").length,
  opensAtTheFirstCause: one(".states h2 b").textContent === one(".causes li time").textContent,
};
one(".violation button").click();
await drawn();
found.commitAtTheEnd = commit();
await press("a");
found.messages = messages();
await toggle("messages", "Commit ");
found.withoutHeartbeats = messages();
await toggle("nodes", "r1");
found.lanesWithoutOne = all(".names div").length;
await toggle("nodes", "r1");
const before = picture();
one("input[type=search]").value = "op2";
one("input[type=search]").dispatchEvent(new Event("input"));
await drawn();
found.canSearch = before !== picture();
const time = () => one(".states h2 b").textContent;
const end = time();
one(".causes button").click();
await drawn();
found.causeMovesTheCursor = time() !== end;
await press("ArrowLeft", 500);
found.commitAtTheStart = commit();
return found;
