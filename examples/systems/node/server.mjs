import { open, readFile, rename } from "node:fs/promises";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

async function sync(path, flags, contents) {
  const file = await open(path, flags);
  if (contents !== undefined) await file.writeFile(contents);
  await file.sync();
  await file.close();
}

async function serve(method, key, value) {
  if (method === "GET") return readFile(key, "utf8").catch(() => "null");
  await sync("next", "w", value);
  await rename("next", key);
  await sync(".", "r");
  return "null";
}

// A killed server may have left a name that is visible, but not durable yet.
let queue = sync(".", "r");
createServer((request, response) => {
  const answer = (value) => {
    queue = queue.then(async () => response.end(await serve(request.method, `.${request.url}`, value)));
  };
  text(request).then(answer, () => response.destroy());
}).listen(8000);
