// What the answer of a model has used, with all that its price depends on. A node reads the usage by itself: what this
// file reads is billed only for a call without a hold.
import type { TokenUsage } from "./types.js";
import { first, type Json } from "./usage.js";

const SPECIAL_TIER = /^(?!(default|standard|standard_only|on_demand|auto)$)[a-z0-9_-]{1,32}$/;

export const listed = (value: unknown): Json[] => (Array.isArray(value) ? value : []);

/** The name of a model if a node accepts it. */
export const modelName = (name: unknown): string | undefined =>
  typeof name === "string" && /^[ -~]{1,128}$/.test(name) ? name : undefined;

/** The part of an answer, or of an event, that has the usage. */
export const holderOf = (answer: Json): Json =>
  [answer, answer?.response, answer?.message, answer?.x_groq, answer?.choices?.[0]].find(
    (one) => one?.usage ?? one?.usage_info,
  );

/** The members from which a node reads the bill. They have nothing that the model has generated. */
export const excerptOf = ({ usage, usage_info, tool_usage, service_tier, duration, output }: Json): Json => ({
  usage,
  usage_info,
  tool_usage,
  service_tier,
  duration,
  output: listed(output).map((item) => ({ type: item?.type, action: { type: item?.action?.type } })),
});

/** Like `usageOf` of the main entry, and also compactions, lifetimes of caches, images, and the forms of other providers. */
export function usageOf(answer: Json): TokenUsage | undefined {
  const holder = holderOf(answer);
  const usage = holder?.usage;
  // Anthropic's totals leave out the steps in which it has compacted the conversation.
  const steps = combined(listed(usage?.iterations).map(classesOf), (a, b) => a + b);
  const counts = combined([classesOf(usage), steps], Math.max);
  const searches =
    first(usage?.server_tool_use?.web_search_requests) ??
    listed(holder?.output).filter((item) => item?.type === "web_search_call").length;
  const serviceTier = tierOf(usage) ?? tierOf(holder);
  return counts && { ...counts, ...(searches && { searches }), ...(serviceTier && { serviceTier }) };
}

/** The name of the prices that a request asks for, or that a usage states; undefined for the ordinary ones. */
export function tierOf(holder: Json): string | undefined {
  const tier = holder?.speed === "fast" ? "fast" : (holder?.service_tier ?? "");
  const parts = [SPECIAL_TIER.test(tier) && tier, holder?.inference_geo === "us" && "us"];
  return parts.filter(Boolean).join("-") || undefined;
}

function classesOf(usage: Json): TokenUsage | undefined {
  // Embeddings may state only the total.
  const stated = first(usage?.prompt_tokens, usage?.input_tokens);
  const generated = first(usage?.completion_tokens, usage?.output_tokens);
  const total = first(usage?.total_tokens);
  if ((stated ?? generated ?? total) === undefined) return undefined;
  const input = usage.prompt_tokens_details ?? usage.input_tokens_details;
  const output = usage.completion_tokens_details ?? usage.output_tokens_details;
  // Anthropic counts cached tokens separately from the input.
  const read = first(usage.cache_read_input_tokens) ?? 0;
  const written = first(usage.cache_creation_input_tokens) ?? 0;
  const inputTokens = (stated ?? total ?? 0) + (usage.prompt_tokens ? 0 : read + written);
  // Some providers count reasoning in the total, and not in the output.
  const outputTokens = Math.max(generated ?? 0, (total ?? 0) - inputTokens);
  const ofInput = partsOf(inputTokens);
  const ofOutput = partsOf(outputTokens);
  const cachedInputTokens = ofInput(
    input?.cached_tokens || read || usage.prompt_cache_hit_tokens || usage.cached_tokens,
  );
  const cacheWriteTokens = ofInput(input?.cache_write_tokens ?? written);
  const forAnHour =
    usage.cache_creation?.ephemeral_1h_input_tokens ?? input?.cache_write_tokens_details?.ttl_12h_tokens;
  return {
    inputTokens,
    outputTokens,
    cachedInputTokens,
    reasoningTokens: ofOutput(output?.reasoning_tokens || output?.thinking_tokens),
    cacheWriteTokens,
    cacheWrite1hTokens: partsOf(cacheWriteTokens)(forAnHour),
    audioInputTokens: ofInput(input?.audio_tokens),
    audioOutputTokens: ofOutput(output?.audio_tokens),
    imageInputTokens: ofInput(input?.image_tokens),
    imageOutputTokens: ofOutput(output?.image_tokens),
  };
}

/** Takes parts of a whole, which they cannot exceed. */
function partsOf(whole: number): (part: unknown) => number {
  let left = whole;
  return (part) => {
    const taken = Math.max(0, Math.min(first(part) ?? 0, left));
    left -= taken;
    return taken;
  };
}

/** One usage whose numbers `join` makes of those of several. It leaves out the optional ones that are 0. */
export function combined(
  usages: (TokenUsage | undefined)[],
  join: (a: number, b: number) => number,
): TokenUsage | undefined {
  const all: Json = { inputTokens: 0, outputTokens: 0, cachedInputTokens: 0, reasoningTokens: 0 };
  for (const [name, value] of usages.flatMap((usage) => Object.entries(usage ?? {}))) {
    if (value) all[name] = typeof value === "number" ? join(all[name] ?? 0, value) : value;
  }
  return usages.some(Boolean) ? all : undefined;
}
