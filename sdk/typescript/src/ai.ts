import type {
  LanguageModelV4,
  LanguageModelV4CallOptions,
  LanguageModelV4Middleware,
  LanguageModelV4StreamPart,
  LanguageModelV4Usage,
} from "@ai-sdk/provider";
import { usageOf } from "./answer.js";
import type { TokenBucket } from "./bucket.js";
import { type CallOptions, type Labels, ModelCall } from "./call.js";
import { totalOf } from "./usage.js";
import { renamed, snake } from "./wire.js";

export interface MiddlewareOptions extends CallOptions, Labels<LanguageModelV4CallOptions> {
  /** Whose tokens a call costs. */
  readonly agent: string;
}

/**
 * Middleware for `wrapLanguageModel` of the AI SDK, which holds the price of each call and bills its usage. A denied call
 * throws a `RateLimitError`, which the AI SDK does not retry.
 */
export function rateLimitMiddleware(bucket: TokenBucket, options: MiddlewareOptions): LanguageModelV4Middleware {
  const reserve = async (
    params: LanguageModelV4CallOptions,
    model: LanguageModelV4,
    stream = false,
  ): Promise<ModelCall> => {
    const { prompt, tools, maxOutputTokens, responseFormat, providerOptions } = params;
    const [provider = ""] = model.provider.split(".");
    // The options of the provider have members of its request, such as the tier or the previous response.
    const own = renamed(providerOptions?.[provider], snake) as object | undefined;
    const request = {
      model: model.modelId,
      messages: prompt,
      tools,
      max_tokens: maxOutputTokens,
      responseFormat,
      ...own,
    };
    const call = new ModelCall(request, "", { ...options, provider: options.provider ?? provider });
    call.label(options, params);
    await call.reserve(bucket, options.agent, stream, params.abortSignal);
    return call;
  };
  return {
    specificationVersion: "v4",
    wrapGenerate: async ({ doGenerate, params, model }) => {
      const call = await reserve(params, model);
      try {
        const result = await doGenerate();
        call.turn?.answered(200, result.response?.headers);
        call.add({ model: result.response?.modelId });
        addUsage(call, result.usage);
        call.settle(true);
        return result;
      } catch (error) {
        fail(call, error);
        throw error;
      }
    },
    wrapStream: async ({ doStream, params, model }) => {
      const call = await reserve(params, model, true);
      try {
        const { stream, ...rest } = await doStream();
        call.turn?.answered(200, rest.response?.headers);
        call.reservation?.keepAlive();
        const settle = (): Promise<void> => call.settle(false);
        const metered = new TransformStream<LanguageModelV4StreamPart, LanguageModelV4StreamPart>({
          transform(part, controller) {
            if (part.type === "finish") addUsage(call, part.usage);
            else call.add(part.type === "response-metadata" ? { model: part.modelId } : part);
            controller.enqueue(part);
          },
          flush: settle,
          // Called when the reader leaves the stream early; not in the types of TypeScript yet.
          ...{ cancel: settle },
        });
        return { stream: stream.pipeThrough(metered), ...rest };
      } catch (error) {
        fail(call, error);
        throw error;
      }
    },
  };
}

/** An error of a provider has the status and the headers of its answer. */
function fail(call: ModelCall, error: unknown): void {
  const answer = Object(error) as { statusCode?: number; responseHeaders?: HeadersInit; responseBody?: string };
  call.turn?.answered(answer.statusCode, answer.responseHeaders, answer.responseBody);
  call.cancel();
}

/** Add the usage as the provider has stated it, which has its cost and its models, or else as the AI SDK has read it. */
function addUsage(call: ModelCall, usage: LanguageModelV4Usage | undefined): void {
  const { total: input, cacheRead, cacheWrite } = usage?.inputTokens ?? {};
  const read = usageOf({
    usage: {
      input_tokens: input,
      output_tokens: usage?.outputTokens.total,
      input_tokens_details: { cached_tokens: cacheRead, cache_write_tokens: cacheWrite },
      output_tokens_details: { reasoning_tokens: usage?.outputTokens.reasoning },
    },
  });
  const stated = usageOf({ usage: usage?.raw });
  if (stated && totalOf(stated) >= totalOf(read)) call.add({ usage: usage?.raw });
  else call.state(read);
}
