// Like a test with SuperTest, it starts its application on a free port. That has a lost update.

const assert = require("assert");
const { once } = require("events");
const http = require("http");
const net = require("net");
const { test } = require("node:test");

/** Sends one command to Redis, and returns the last line of its reply. */
async function redis(...words) {
  const socket = net.connect(6379, "127.0.0.1");
  await once(socket, "connect");
  socket.write(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`);
  const [reply] = await once(socket, "data");
  socket.end();
  return String(reply).trim().split("\r\n").at(-1);
}

test("like", { timeout: 1000 }, async () => {
  await redis("SET", "likes", "0");
  const server = http.createServer(async (_, response) => {
    await redis("SET", "likes", `${Number(await redis("GET", "likes")) + 1}`);
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const request = http.request({ port: server.address().port, method: "POST", path: "/like", agent: false });
  const [response] = await once(request.end(), "response");
  response.resume();
  server.close();
  assert.equal(await redis("GET", "likes"), "1");
});
