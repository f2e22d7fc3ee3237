// The HTTP server for record.py. Usage: node shop.js PORT
const replies = { POST: [201, '{"id": 17}'], GET: [200, "[]"], PUT: [503, "later"], DELETE: [204] };
require("http").createServer((request, response) => {
  request.resume().on("end", () => {
    const [status, body] = replies[request.method];
    response.statusCode = status;
    // Headers that are written before the body make it chunked.
    if (request.method === "POST") response.flushHeaders();
    response.end(body);
  });
}).listen(process.argv[2], "127.0.0.1");
