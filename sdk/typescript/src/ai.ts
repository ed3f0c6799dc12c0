import type {
  LanguageModelV4,
  LanguageModelV4CallOptions,
  LanguageModelV4Middleware,
  LanguageModelV4StreamPart,
  LanguageModelV4Usage,
} from "@ai-sdk/provider";
import { nativeTool, Searches } from "./aitools.js";
import { usageOf } from "./answer.js";
import type { TokenBucket } from "./bucket.js";
import { type CallOptions, type Labels, ModelCall } from "./call.js";
import { totalOf } from "./usage.js";
import { renamed, snake } from "./wire.js";

export interface MiddlewareOptions extends CallOptions, Labels<LanguageModelV4CallOptions> {}

/**
 * Middleware for `wrapLanguageModel` of the AI SDK, which holds the price of each call and bills its usage. A denied call
 * throws a `RateLimitError`, which the AI SDK does not retry.
 */
export function rateLimitMiddleware(bucket: TokenBucket, options: MiddlewareOptions = {}): LanguageModelV4Middleware {
  const reserve = async (
    params: LanguageModelV4CallOptions,
    model: LanguageModelV4,
    stream = false,
  ): Promise<ModelCall> => {
    const { prompt, tools, maxOutputTokens, responseFormat, providerOptions } = params;
    const [provider = ""] = model.provider.split(".");
    const [maker = ""] = provider === "gateway" ? model.modelId.split("/") : [provider];
    // The options of the provider have members of its request, such as the tier or the previous response.
    const own = renamed({ ...providerOptions?.[maker], ...providerOptions?.[provider] }, snake) as object;
    const request = {
      model: model.modelId,
      messages: prompt,
      tools: tools?.map(nativeTool),
      max_tokens: maxOutputTokens,
      responseFormat,
      ...own,
    };
    const call = new ModelCall(request, "", { ...options, provider: options.provider ?? provider });
    const agent = call.label(options, params);
    await call.reserve(bucket, agent, stream, params.abortSignal);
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
        const searches = new Searches(params.tools);
        for (const part of result.content) searches.addPart(part);
        searches.addMetadata(result.providerMetadata);
        addUsage(call, result.usage, searches.count);
        call.settle(true);
        return result;
      } catch (error) {
        fail(call, error, params.abortSignal);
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
        const searches = new Searches(params.tools);
        const metered = new TransformStream<LanguageModelV4StreamPart, LanguageModelV4StreamPart>({
          transform(part, controller) {
            searches.addPart(part);
            if (part.type === "finish") {
              searches.addMetadata(part.providerMetadata);
              addUsage(call, part.usage, searches.count);
            } else call.add(part.type === "response-metadata" ? { model: part.modelId } : part);
            controller.enqueue(part);
          },
          flush: settle,
          // Called when the reader leaves the stream early; not in the types of TypeScript yet.
          ...{ cancel: settle },
        });
        return { stream: stream.pipeThrough(metered), ...rest };
      } catch (error) {
        fail(call, error, params.abortSignal);
        throw error;
      }
    },
  };
}

/** An error of a provider has the status and the headers of its answer. */
function fail(call: ModelCall, error: unknown, signal: AbortSignal | undefined): void {
  const answer = Object(error) as { statusCode?: number; responseHeaders?: HeadersInit; responseBody?: string };
  call.turn?.answered(answer.statusCode, answer.responseHeaders, answer.responseBody);
  if (answer.statusCode) call.cancel();
  else call.fail(error, signal);
}

/** Add the usage as the provider has stated it, which has its cost and its models, or else as the AI SDK has read it. */
function addUsage(call: ModelCall, usage: LanguageModelV4Usage | undefined, searches: number): void {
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
  const isWhole = stated && totalOf(stated) >= totalOf(read);
  if (isWhole) call.add({ usage: usage?.raw });
  const counted = isWhole ? stated : read;
  call.state(counted && searches ? { ...counted, searches } : counted);
}
