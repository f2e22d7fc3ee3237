const { Pool } = require("pg");

const reusesConnection = process.env.BUGS.includes("reuses-connection");
const pool = new Pool({ host: "db", user: "user", database: "postgres", query_timeout: 1000 });
pool.on("error", () => {}).on("connect", (db) => db.on("error", () => {}));

async function order(id) {
  const db = await pool.connect();
  let hasFailed = false;
  try {
    await db.query("BEGIN");
    await db.query("INSERT INTO orders VALUES ($1)", [id]);
    await db.query("INSERT INTO receipts VALUES ($1)", [id]);
    await db.query("COMMIT");
  } catch (error) {
    hasFailed = true;
    await db.query("ROLLBACK");
    throw error;
  } finally {
    db.release(hasFailed && !reusesConnection); // `true` closes the connection.
  }
}

require("http").createServer((request, reply) =>
  order(request.url.slice(1)).then(() => reply.end(), () => reply.writeHead(500).end()),
).listen(8000);
