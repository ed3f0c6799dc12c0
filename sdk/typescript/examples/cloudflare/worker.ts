import { DurableObject } from "cloudflare:workers";
import { ClawdClient, TokenBucket } from "openclaw-rating-sdk";
import { LeasedBucket } from "openclaw-rating-sdk/edge";
import { meteredFetch } from "openclaw-rating-sdk/fetch";

interface Env {
  readonly CLAWD_URL: string;
  readonly MODEL_URL: string;
  readonly BUDGET: DurableObjectNamespace<SharedBudget>;
}

const limit = { capacity: 100_000, refillRate: 100_000, intervalSeconds: 3600 };

/** A client in a Worker is short-lived. Each new one would grant a share of the limit during an outage, so it denies. */
const clientOf = (env: Env, context: Pick<ExecutionContext, "waitUntil">): ClawdClient =>
  new ClawdClient({ baseUrl: env.CLAWD_URL, onUnavailable: "deny", waitUntil: (work) => context.waitUntil(work) });

/** One lease for all isolates of an agent. It grows with the load, and returns its rest before the object is evicted. */
export class SharedBudget extends DurableObject<Env> {
  readonly #bucket = new LeasedBucket(new TokenBucket(clientOf(this.env, this.ctx), limit), { tokens: 2000 });

  consume(agent: string, tokens: number): Promise<boolean> {
    return this.#bucket.consume(agent, tokens);
  }
}

export default {
  async fetch(request, env, context): Promise<Response> {
    const agent = request.headers.get("x-agent") ?? "anonymous";
    const { pathname } = new URL(request.url);
    if (pathname === "/consume") {
      // Many small decisions: from the lease that all isolates share.
      const budget = env.BUDGET.get(env.BUDGET.idFromName(agent));
      return new Response(null, { status: (await budget.consume(agent, 1)) ? 204 : 429 });
    }
    // A call of a model: reserved before, and settled with its usage after the last byte.
    const fetch = meteredFetch(new TokenBucket(clientOf(env, context), limit), { agent });
    const response = await fetch(env.MODEL_URL + pathname, request);
    if (!response.body) return response;
    // When the caller disconnects, the runtime may drop a body without cancelling it. A pipe fails, which settles the call.
    const { readable, writable } = new IdentityTransformStream();
    context.waitUntil(response.body.pipeTo(writable).catch(() => {}));
    return new Response(readable, response);
  },
} satisfies ExportedHandler<Env>;
