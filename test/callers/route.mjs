// The service as a route of Next.js, which bundles the SDK and replaces `fetch`. servers/prepare.sh builds it.
import { OpenClawClient, TokenBucket } from "openclaw-rating-sdk";
import { meteredFetch } from "openclaw-rating-sdk/fetch";

const bucket = new TokenBucket(new OpenClawClient());

export async function POST(request) {
  const ask = meteredFetch(bucket, { agent: request.headers.get("x-clawd-agent") });
  const init = { method: "POST", headers: { "content-type": "application/json" }, body: await request.text() };
  const answer = await ask(`${process.env.OPENAI_BASE_URL}/chat/completions`, init);
  return new Response(await answer.text(), { status: answer.status });
}
