const painted = new Set();
const { fillText } = CanvasRenderingContext2D.prototype;
CanvasRenderingContext2D.prototype.fillText = function (text, ...place) {
  painted.add(text);
  fillText.call(this, text, ...place);
};
const messages = () => Number.parseInt(one(".diagram .status").textContent.replace(",", ""), 10);
const found = {
  suspects: texts(".suspects button"),
  violated: texts(".properties .violated b"),
  held: texts(".properties .held b"),
  lanes: texts(".names .server"),
  requests: texts(".requests h2"),
  empty: all("section, td, ol, ul").filter((part) => part.textContent.trim() === "").length,
};
await press("s");
for (const suspect of all(".suspects button")) {
  suspect.click();
  await drawn();
}
await press("a");
found.painted = [...painted];
found.folded = messages();
one(".chatter input").click();
await drawn();
found.unfolded = messages();
one(".suspects button").click();
found.moment = Number.parseFloat(one(".suspects time").textContent);
found.command = one(".stop code").textContent;
if (one(".logs")) {
  one(".logs input").value = FILTER;
  one(".logs input").dispatchEvent(new Event("input"));
  found.logs = all(".logs li").map((line) => [line.firstChild.title, line.lastChild.textContent]);
}
return found;
