// A test for Jest and SuperTest, of an Express application with a lost update in Redis.

const { test } = require("@jest/globals");
const express = require("express");
const Redis = require("ioredis");
const request = require("supertest");

test("like", async () => {
  const app = express();
  app.post("/like", async (_, response) => {
    const redis = new Redis(6379, "127.0.0.1");
    await redis.set("likes", Number(await redis.get("likes")) + 1);
    await redis.quit();
    response.end();
  });
  await request(app).post("/like").expect(200);
});
