// A test with SuperTest, of an application with a lost update in SQLite.

const { test } = require("node:test");
const { promisify } = require("util");
const { Database } = require("sqlite3");
const request = require("supertest");

const database = new Database("likes.db");
const get = promisify(database.get).bind(database);
const run = promisify(database.run).bind(database);

async function like(_, response) {
  const { likes } = await get("SELECT likes FROM posts WHERE id = 1");
  await run("UPDATE posts SET likes = ? WHERE id = 1", likes + 1);
  response.end();
}

test("like", async () => {
  await run("CREATE TABLE posts (id INTEGER PRIMARY KEY, likes INTEGER)");
  await run("INSERT INTO posts VALUES (1, 0)");
  await request(like).post("/like").expect(200);
});
