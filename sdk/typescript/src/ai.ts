import type { LanguageModelV4Middleware, LanguageModelV4StreamPart, LanguageModelV4Usage } from "@ai-sdk/provider";
import type { TokenBucket } from "./bucket.js";
import type { TokenClasses } from "./types.js";
import { estimateOf, StreamMeter, totalOf } from "./usage.js";

export interface MiddlewareOptions {
  /** Whose tokens a call costs. */
  readonly agent: string;
  /** Tokens of output that are reserved for a call without `maxOutputTokens`. Default: 512. */
  readonly defaultOutput?: number;
}

/**
 * Middleware for `wrapLanguageModel` of the AI SDK. A denied call throws a `RateLimitError`, which the AI SDK does not
 * retry.
 */
export function rateLimitMiddleware(bucket: TokenBucket, options: MiddlewareOptions): LanguageModelV4Middleware {
  const reserve = (params: { prompt: unknown; tools?: unknown; maxOutputTokens?: number | undefined }) => {
    const { prompt, tools, maxOutputTokens } = params;
    const request = { messages: prompt, tools, max_tokens: maxOutputTokens };
    return bucket.reserve(options.agent, estimateOf(request, options.defaultOutput));
  };
  return {
    specificationVersion: "v4",
    wrapGenerate: async ({ doGenerate, params }) => {
      const reservation = await reserve(params);
      try {
        const result = await doGenerate();
        const classes = classesOf(result.usage);
        reservation.settleLater(classes ? totalOf(classes) : reservation.tokens, classes);
        return result;
      } catch (error) {
        reservation.settleLater(0);
        throw error;
      }
    },
    wrapStream: async ({ doStream, params }) => {
      const reservation = await reserve(params);
      try {
        const { stream, ...rest } = await doStream();
        reservation.keepAlive();
        const meter = new StreamMeter(estimateOf({ messages: params.prompt, tools: params.tools }, 0));
        let reported: TokenClasses | undefined;
        const settle = (): Promise<void> => {
          const classes = reported ?? meter.classes;
          return reservation.settleLater(totalOf(classes), classes);
        };
        const metered = new TransformStream<LanguageModelV4StreamPart, LanguageModelV4StreamPart>({
          transform(part, controller) {
            meter.add(part);
            if (part.type === "finish") reported = classesOf(part.usage);
            controller.enqueue(part);
          },
          flush: settle,
          // Called when the reader leaves the stream early; not in the types of TypeScript yet.
          ...{ cancel: settle },
        });
        return { stream: stream.pipeThrough(metered), ...rest };
      } catch (error) {
        reservation.settleLater(0);
        throw error;
      }
    },
  };
}

function classesOf(usage: LanguageModelV4Usage | undefined): TokenClasses | undefined {
  const [inputTokens, outputTokens] = [usage?.inputTokens.total, usage?.outputTokens.total];
  if (inputTokens === undefined && outputTokens === undefined) return undefined;
  return { inputTokens, outputTokens, cachedInputTokens: usage?.inputTokens.cacheRead };
}
