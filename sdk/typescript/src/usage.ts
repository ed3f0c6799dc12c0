import type { TokenClasses, TokenUsage } from "./types.js";

// biome-ignore lint/suspicious/noExplicitAny: answers of models have many shapes
export type Json = any;

export const BYTES_PER_TOKEN = 4;
const NOT_GENERATED = /^(role|id|type|object|signature|data|encrypted_content|finish_reason)$/;
/** One text under several names: some interfaces send it under more than one of them. */
const REASONING = /^(reasoning|reasoning_content|reasoning_details|thinking)$/;
const SPECIAL_TIER = /^(?!(default|standard|auto)$)[a-z0-9_-]{1,32}$/;

export const encoder = new TextEncoder();
export const size = (text: string): number => encoder.encode(text).length;

/** The first whole number among the values. */
export const first = (...values: unknown[]): number | undefined =>
  values.find(Number.isSafeInteger) as number | undefined;

export const totalOf = ({ inputTokens = 0, outputTokens = 0 }: TokenClasses = {}): number => inputTokens + outputTokens;

/**
 * The usage that an answer or a chunk of a stream reports. It reads chat completions, responses and embeddings of
 * OpenAI, messages of Anthropic, and everything of the same form.
 */
export function usageOf(answer: Json): TokenUsage | undefined {
  const { usage, service_tier } = [answer, answer?.response, answer?.message].find((holder) => holder?.usage) ?? {};
  const stated = first(usage?.prompt_tokens, usage?.input_tokens);
  const output = first(usage?.completion_tokens, usage?.output_tokens);
  if (stated === undefined && output === undefined) return undefined;
  const details = usage.prompt_tokens_details ?? usage.input_tokens_details;
  const outputDetails = usage.completion_tokens_details ?? usage.output_tokens_details;
  // Anthropic counts cached tokens separately from the input.
  const read = first(usage.cache_read_input_tokens) ?? 0;
  const written = first(usage.cache_creation_input_tokens) ?? 0;
  const separate = usage.prompt_tokens === undefined ? read + written : 0;
  const inputTokens = (stated ?? 0) + separate;
  // Some providers count reasoning in the total, and not in the output.
  const outputTokens = Math.max(output ?? 0, usage.total_tokens - inputTokens || 0);
  const cachedInputTokens = first(details?.cached_tokens) ?? read;
  const reasoningTokens = first(outputDetails?.reasoning_tokens) ?? 0;
  const cacheWriteTokens = first(details?.cache_write_tokens) ?? written;
  const serviceTier = usage.service_tier ?? service_tier ?? "";
  const pricedApart = {
    cacheWriteTokens,
    // Audio from a cache is stated twice, and billed once.
    audioInputTokens: Math.min(details?.audio_tokens, inputTokens - cachedInputTokens - cacheWriteTokens),
    audioOutputTokens: Math.min(outputDetails?.audio_tokens, outputTokens - reasoningTokens),
    searches: usage.server_tool_use?.web_search_requests,
  };
  return {
    inputTokens,
    outputTokens,
    cachedInputTokens,
    reasoningTokens,
    ...Object.fromEntries(Object.entries(pricedApart).filter(([, value]) => value > 0)),
    ...(SPECIAL_TIER.test(serviceTier) && { serviceTier }),
  };
}

/** Bytes that a chunk adds to the answer: text, reasoning, and names and arguments of tools. */
export function generatedBytes(chunk: Json): number {
  if (typeof chunk === "string") return size(chunk);
  const { type, delta, choices, content_block: block } = chunk ?? {};
  if (typeof delta === "string") return /audio\.delta$/.test(type) ? 0 : size(delta);
  if (delta) return added(delta);
  if (choices) return choices.reduce((sum: number, one: Json) => sum + added(one.delta) + added(one.text), 0);
  return type === "content_block_start" ? added(block) : 0;
}

function added(part: Json): number {
  if (typeof part === "string") return size(part);
  if (!part || typeof part !== "object") return 0;
  let total = 0;
  let thought = 0;
  for (const [name, value] of Object.entries(part)) {
    if (REASONING.test(name)) thought = Math.max(thought, added(value));
    else if (Array.isArray(part) || !NOT_GENERATED.test(name)) total += added(value);
  }
  return total + thought;
}

/** What a stream has used so far: the usage that it reported, and the text that came after that. */
export class StreamMeter {
  #usage: TokenUsage | undefined;
  #bytes = 0;

  /** `promptTokens` count until the model reports the size of the prompt. */
  constructor(readonly promptTokens: number) {}

  /** Add a chunk. The result is the usage that it reports. */
  add(chunk: unknown): TokenUsage | undefined {
    const usage = usageOf(chunk);
    if (!usage) {
      this.#bytes += generatedBytes(chunk);
      return undefined;
    }
    // Each number is a total so far.
    const known = this.#usage ?? usage;
    this.#usage = {
      inputTokens: Math.max(known.inputTokens, usage.inputTokens),
      outputTokens: Math.max(known.outputTokens, usage.outputTokens),
      cachedInputTokens: Math.max(known.cachedInputTokens, usage.cachedInputTokens),
      reasoningTokens: Math.max(known.reasoningTokens, usage.reasoningTokens),
    };
    this.#bytes = 0;
    return usage;
  }

  /** Whether anything was generated or reported. */
  get began(): boolean {
    return this.#usage !== undefined || this.#bytes > 0;
  }

  get tokens(): number {
    return totalOf(this.classes);
  }

  get classes(): TokenClasses {
    return {
      ...this.#usage,
      inputTokens: this.#usage?.inputTokens || this.promptTokens,
      outputTokens: (this.#usage?.outputTokens ?? 0) + Math.ceil(this.#bytes / BYTES_PER_TOKEN),
    };
  }
}
