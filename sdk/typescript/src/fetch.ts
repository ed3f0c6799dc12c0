import type { Length } from "./bound.js";
import type { TokenBucket } from "./bucket.js";
import { type CallOptions, type Labels, ModelCall } from "./call.js";
import { fieldsOf } from "./denialfields.js";
import { APIStatusError, RateLimitError } from "./errors.js";
import { EventReader, eventFields } from "./events.js";
import { encoder } from "./usage.js";

export { usageOf } from "./answer.js";

export interface MeteredFetchOptions extends CallOptions, Labels<MeteredRequest> {
  /** Makes the requests. Default: the global `fetch`. */
  readonly fetch?: typeof fetch;
  /** Makes the response to a denied request. Default, also if it returns nothing: status 429 in the provider's format. */
  readonly onDenied?: (error: RateLimitError) => Response | undefined;
  /** `recordingLength` of the entry point `recording`. Without it, the length of a recording is estimated from its size. */
  readonly recordingLength?: (data: ArrayBuffer) => Length;
}

export interface MeteredRequest {
  readonly url: string;
  readonly headers: Headers;
  /** The JSON body or the form, or `{}`. */
  readonly body: Readonly<Record<string, unknown>>;
}

/** What may precede the provider's own path: a gateway, a version. */
const PREFIX = /^(.*\/)?(v\d+\w*|openai)(?=\/)/;
/** Paths that do not have a model generate anything. Everything else is metered. */
const FREE = new RegExp(
  "^/((organizations?|files|uploads|vector_stores|containers|conversations|skills|webhook_endpoints|vaults|assistants" +
    "|compliance|tunnels|user_profiles|environments|memory_stores|agents/(environments|history_stores|memory_stores)" +
    "|projects/[^/]+/(groups|roles|users))(/.*)?" +
    "|(agents(?!/(sessions|automations|completions)$)|evals)(/[^/]+)?|threads(/(?!runs$)[^/]+(/messages(/.*)?)?)?" +
    "|chat/completions/[^/]+|.*[/:](count_tokens|countTokens|input_tokens|validate|cancel|stop|terminate|pause|archive|delete|hangup|reject))$",
);
/** Paths after which a model works on files or for others: their tokens are unknown. */
const UNMETERABLE = /^\/(batches|fine_tuning\/jobs(\/[^/]+\/resume)?|evals\/[^/]+\/runs|(realtime|live|chatkit)\/.*)$/;
/** Characters of an answer that are kept to find its usage. A larger one costs the estimate. */
const LARGEST_ANSWER = 32 << 20;
const LAST_EVENT = /^(message_stop|response\.(completed|incomplete|failed))$/;

/**
 * A `fetch` that meters the calls of a model, for `new OpenAI({ fetch })` and `new Anthropic({ fetch })`. It holds the
 * tokens and the price of a request, and bills the usage that the model reports. A denial is a response with status
 * 429 in the provider's format, which the clients do not retry.
 */
export function meteredFetch(bucket: TokenBucket, options: MeteredFetchOptions = {}): typeof fetch {
  const send = options.fetch ?? ((input, init) => fetch(input, init));
  return async (input, init) => {
    const text = init?.body;
    const request = typeof text === "string" ? undefined : new Request(input, init);
    const url = (request ?? (input as Request)).url ?? String(input);
    const method = (request ?? init)?.method ?? "GET";
    const path = new URL(url).pathname.replace(/\/$/, "").replace(PREFIX, "");
    if (/^(GET|HEAD|DELETE|OPTIONS)$/i.test(method) || FREE.test(path))
      return request ? send(request) : send(input, init);
    if (UNMETERABLE.test(path)) {
      const message = `${method} ${path} cannot be metered: use an unmetered client and reserve its tokens`;
      return refusal(400, { type: "invalid_request_error", message });
    }
    const headers = new Headers((request ?? init)?.headers);
    const content = request ? await request.arrayBuffer() : (text as string);
    const body = await bodyOf(content, headers.get("content-type") ?? "");
    const provider = options.provider ?? new URL(url).hostname;
    const recording = body.file instanceof Blob ? options.recordingLength?.(await body.file.arrayBuffer()) : undefined;
    const call = new ModelCall(body, path, { ...options, provider }, recording);
    const agent = call.label(options, { url, headers, body });

    // A stream of completions reports its usage only on request. Mistral's models reject the option, also on Azure, and so
    // do Azure's data sources.
    const streamOptions = body.stream_options as { include_usage?: boolean } | undefined;
    const rejects = body.data_sources || /^\S*(mistral|azure.*stral)/i.test(`${provider} ${body.model}`);
    const asks = body.stream === true && path.endsWith("/completions") && !streamOptions?.include_usage && !rejects;

    const signal = (request ?? init)?.signal;
    try {
      const streams = Boolean(body.stream ?? /^\/api\/(chat|generate)$/.test(path));
      await call.reserve(bucket, agent, streams, signal);
    } catch (error) {
      // The clients would report a thrown error as a lost connection, and try again.
      const isRefusedModel = error instanceof APIStatusError && error.status === 403 && error.field === "model";
      if (isRefusedModel && !options.onDenied)
        return refusal(403, { type: "permission_error", message: error.message, clawd: { cause: "model" } });
      if (!(error instanceof RateLimitError)) throw error;
      return options.onDenied?.(error) ?? denial(error, headers.has("anthropic-version"));
    }
    const routing = /(completions|responses|messages)$/.test(path) && call.routing(body);
    const changes = {
      ...(asks && { stream_options: { ...streamOptions, include_usage: true } }),
      ...(routing && { provider: routing }),
    };
    const asked = asks || routing ? JSON.stringify({ ...body, ...changes }) : content;
    let response: Response;
    try {
      response = await (request ? send(new Request(request, { body: asked })) : send(input, { ...init, body: asked }));
      call.turn?.answered(response.status, response.headers, response.ok ? "" : await response.clone().text());
    } catch (error) {
      call.fail(error, signal);
      throw error;
    }
    if (!response.ok || !response.body) {
      if (response.ok) call.settle(true);
      else call.cancel();
      return response;
    }
    call.reservation?.keepAlive();
    const reader = new BodyMeter(response.headers.get("content-type") ?? "", call, asks);
    const answer = new Response(metered(response.body, reader), response);
    // The body is decoded already.
    answer.headers.delete("content-encoding");
    answer.headers.delete("content-length");
    return answer;
  };
}

/** The members of a JSON body, or the fields of a form. */
async function bodyOf(content: string | ArrayBuffer, type: string): Promise<Record<string, unknown>> {
  const body = new Response(content, { headers: { "content-type": type } });
  if (!type.startsWith("multipart/")) return parsed(typeof content === "string" ? content : await body.text());
  const fields: Record<string, unknown> = {};
  (await body.formData().catch(() => undefined))?.forEach((value, name) => {
    fields[name in fields ? `${name}${Object.keys(fields).length}` : name] = value; // a name may have several files
  });
  return fields;
}

function parsed(text: string): Record<string, unknown> {
  try {
    const body = JSON.parse(text);
    return (typeof body === "object" && body) || {};
  } catch {
    return {}; // without a model, a limit of money refuses the call
  }
}

/** Gives an answer of Ollama's own routes the members that the other interfaces have. */
function withUsage(answer: Record<string, unknown>): object {
  const { done, message, response, prompt_eval_count: input_tokens, eval_count: output_tokens } = answer;
  if (input_tokens ?? output_tokens) return { ...answer, usage: { input_tokens, output_tokens } };
  return done === false ? { ...answer, delta: message ?? response } : answer;
}

function denial({ message, retryAfterMs, decision }: RateLimitError, anthropic: boolean): Response {
  const error = {
    type: anthropic ? "rate_limit_error" : "tokens",
    code: "rate_limit_exceeded",
    message,
    clawd: fieldsOf(decision),
  };
  if (retryAfterMs === undefined) return refusal(429, error);
  return refusal(429, error, {
    "retry-after-ms": String(Math.ceil(retryAfterMs)),
    "retry-after": String(Math.ceil(retryAfterMs / 1000)),
  });
}

/** An error in the format of both providers. Without the header, their clients would retry, or sleep for hours. */
function refusal(status: number, error: object, headers?: Record<string, string>): Response {
  return Response.json({ type: "error", error }, { status, headers: { "x-should-retry": "false", ...headers } });
}

/** Pass on a body, and settle once: when it ends, fails, or is cancelled by its reader. */
function metered(body: ReadableStream<Uint8Array>, meter: BodyMeter): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        for (;;) {
          try {
            const { done, value } = await reader.read();
            const passed = done ? meter.end() : meter.add(value);
            if (passed.length) controller.enqueue(passed);
            if (done) {
              meter.settle();
              return controller.close();
            }
            if (passed.length) return;
          } catch (error) {
            meter.settle();
            return controller.error(error);
          }
        }
      },
      cancel(reason) {
        meter.settle();
        return reader.cancel(reason);
      },
    },
    { highWaterMark: 0 },
  );
}

/** Reads a body along with its caller. */
class BodyMeter {
  readonly #call: ModelCall;
  /** Leave out the event that only reports usage: the caller did not ask for it. */
  readonly #hideUsage: boolean;
  readonly #events: boolean;
  /** Each line is an event, as in the streams of Ollama. */
  readonly #lines: boolean;
  readonly #decoder = new TextDecoder();
  readonly #reader: EventReader;
  /** Of a body that is no stream. */
  #text = "";
  #complete = false;

  constructor(type: string, call: ModelCall, hideUsage: boolean) {
    this.#call = call;
    this.#hideUsage = hideUsage;
    this.#lines = type.includes("ndjson");
    this.#events = this.#lines || type.includes("event-stream");
    this.#reader = new EventReader(this.#lines ? /\n/g : undefined);
  }

  /** Add bytes. The result is what the caller gets now. */
  add(data: Uint8Array): Uint8Array {
    if (!this.#events) {
      if (this.#text.length < LARGEST_ANSWER) this.#text += this.#decoder.decode(data, { stream: true });
      return data;
    }
    const passed = this.#take(this.#reader.rest.length < LARGEST_ANSWER ? this.#reader.read(data) : []);
    return this.#hideUsage ? passed : data;
  }

  /** The body has ended. The result is what the caller has yet to get. */
  end(): Uint8Array {
    this.#complete = true;
    const passed = this.#take([this.#reader.rest].filter(Boolean));
    return this.#hideUsage ? passed : new Uint8Array();
  }

  /** Read events, and return those that the caller gets. */
  #take(events: string[]): Uint8Array {
    return encoder.encode(events.filter((event) => !this.#onlyUsage(event)).join(""));
  }

  #onlyUsage(event: string): boolean {
    const { data = "" } = eventFields(event);
    const body = withUsage(parsed(this.#lines ? event : data)) as { type?: string; choices?: unknown[] };
    if (data.trim() === "[DONE]" || LAST_EVENT.test(body.type ?? "")) this.#complete = true;
    return this.#call.add(body) !== undefined && body.choices?.length === 0;
  }

  /** Settle with what the body has told. */
  settle(): void {
    // A document that is not read to its end costs as much as one without usage: the model did its work.
    if (!this.#events) this.#call.add(withUsage(parsed(this.#text)));
    this.#call.settle(this.#complete || !this.#events);
  }
}
