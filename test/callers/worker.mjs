// A service with the TypeScript SDK at its defaults: worker.mjs PORT NODES MODEL. run.sh compiles the SDK beside it.
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { meteredFetch } from "./sdk/fetch.js";
import { OpenClawClient, TokenBucket } from "./sdk/index.js";

const [port, baseUrl, model] = process.argv.slice(2);
const client = new OpenClawClient({ baseUrl });
const bucket = new TokenBucket(client);

const server = createServer(async (request, response) => {
  const ask = meteredFetch(bucket, { agent: request.headers["x-clawd-agent"] });
  const headers = { "content-type": "application/json" };
  const answer = await ask(`${model}/v1/chat/completions`, { method: "POST", headers, body: await text(request) });
  const body = await answer.text();
  response.writeHead(answer.status).end(body);
});
server.listen(Number(port), "127.0.0.1");

process.on("SIGTERM", async () => {
  await new Promise((closed) => server.close(closed));
  await client.close();
  process.exit();
});
