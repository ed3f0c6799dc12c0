import { SecretStore } from "fastly:secret-store";
import { ClawdClient, TokenBucket } from "openclaw-rating-sdk";
import { meteredFetch } from "openclaw-rating-sdk/fetch";

const limit = { capacity: 100_000, refillRate: 100_000, intervalSeconds: 3600 };

/** Requests go to a backend of the service: the URL only states the path and the header `Host`. */
const through =
  (backend: string): typeof fetch =>
  (input, init) =>
    fetch(input, { ...init, backend });

/**
 * Cancel a stream after its caller has left. Fastly does not tell a stream about that, but stops reading it; otherwise, it
 * requests the next chunk as soon as it has sent one.
 */
function cancelled(response: Response): Response {
  const reader = response.body?.getReader();
  if (!reader) return response;
  let left: number | undefined;
  const body = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        clearTimeout(left);
        const { done, value } = await reader.read();
        if (done) return controller.close();
        controller.enqueue(value);
        left = setTimeout(() => void reader.cancel(), 1000);
      },
    },
    { highWaterMark: 0 },
  );
  return new Response(body, response);
}

async function handle(event: FetchEvent): Promise<Response> {
  const { request } = event;
  const secrets = new SecretStore("clawd");
  const client = new ClawdClient({
    baseUrl: "http://clawd",
    apiKey: (await secrets.get("api_key"))?.plaintext(),
    fetch: through("clawd"),
    // Each request has its own memory, so that a local bucket would start full every time.
    onUnavailable: "deny",
    waitUntil: (work) => event.waitUntil(work),
  });
  const agent = request.headers.get("x-agent") ?? "anonymous";
  const call = meteredFetch(new TokenBucket(client, limit), { agent, fetch: through("model") });
  return cancelled(await call(`https://api.openai.com${new URL(request.url).pathname}`, request));
}

addEventListener("fetch", (event) => event.respondWith(handle(event)));
