#!/usr/bin/env node
// For each order: writes a greeting, and charges the customer.

const http = require("node:http");
const OpenAI = require("openai");
const Stripe = require("stripe");

const openai = new OpenAI();
const stripe = new Stripe(process.env.STRIPE_API_KEY, { timeout: 10_000 });

async function fulfill(order) {
  const messages = [{ role: "user", content: `Thank the customer for order ${order}.` }];
  const options = { signal: AbortSignal.timeout(10_000) };
  const completion = await openai.chat.completions.create({ model: "gpt-4o", messages }, options);
  const metadata = { greeting: completion.choices[0].message.content };
  // The mistake: the SDK's own idempotency key covers only its own retries, and not ours.
  const idempotencyKey = process.env.IDEMPOTENT === "yes" ? order : undefined;
  const payment = { amount: 500, currency: "usd", description: order, metadata };
  await stripe.paymentIntents.create(payment, { idempotencyKey });
}

function work(order) {
  fulfill(order).catch((error) => {
    console.log(`will retry ${order}: ${error.message}`);
    setTimeout(work, 5000, order);
  });
}

const server = http.createServer((request, response) => {
  work(request.url.slice(1));
  response.writeHead(202).end();
});
server.listen(8000);
