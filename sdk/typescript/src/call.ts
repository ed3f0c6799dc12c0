import { combined, excerptOf, holderOf, modelName, tierOf, usageOf } from "./answer.js";
import { type CallBound, type Length, RequestReader } from "./bound.js";
import type { TokenBucket } from "./bucket.js";
import type { OpenClawClient } from "./client.js";
import { RateLimitError } from "./errors.js";
import { sleep } from "./http.js";
import { insert } from "./local.js";
import { blockLabels } from "./requestsession.js";
import type { Reservation, ReserveOptions } from "./reservation.js";
import { Turn } from "./turn.js";
import type { TokenUsage } from "./types.js";
import { BYTES_PER_TOKEN, generatedBytes, type Json, size, totalOf } from "./usage.js";
import { renamed, snake } from "./wire.js";

const DEFAULT_OUTPUT = 512;
const MAX_TAG_BYTES = 64;
/** The lifetime of a hold, which is long enough for a slow answer. */
const CALL_SECONDS = 3600;
/** How long a call waits for the open calls of its budgets. Proxies close a silent connection after a minute. */
const WAIT_FOR_HOLDS_MS = 50_000;
/** A node accepts a body of 64 KiB. */
const LARGEST_EXCERPTS = 48_000;

/** For each client, when the settlements that it has begun in the background are done. */
const settlements = new WeakMap<OpenClawClient, Promise<unknown>>();

export interface CallOptions {
  /** Tokens of output that are reserved for a request without a maximum, under limits that are not strict. Default: 512. */
  readonly defaultOutput?: number | undefined;
  /** Whose prices apply, such as `azure`, or `free` for a local model. Default: the host or the provider that is called. */
  readonly provider?: string | undefined;
}

type Label<Request> = string | ((request: Request) => string | undefined) | undefined;

/** Each label is a text, or a function of the call. */
export interface Labels<Request> {
  /** Whose tokens a call costs. Default: the agent of the `metered` block. */
  readonly agent?: Label<Request>;
  /** For limits with `scope: session`. Default: the session of the `metered` block, or of the request in `limitRequests`. */
  readonly session?: Label<Request>;
  /** A name by which statements can group the usage, of at most 64 bytes. Default: the tag of the `metered` block. */
  readonly tag?: Label<Request>;
}

/** The kinds of calls that were in a pool. A wrong entry costs one request. */
const pooled = new Map<string, true>();
const MOST_POOLED = 10_000;
/** The longest pause after which a call in a pool asks for a rate again. */
const WAIT_FOR_POOL_MS = 5000;

/** One call of a model: it holds what the request can cost, and bills what the answer has used. */
export class ModelCall {
  /** Tokens to reserve where no node prices the call. */
  estimate: number;
  reservation: Reservation | undefined;
  /** Of a call in a pool. */
  turn: Turn | undefined;
  readonly #request: RequestReader;
  readonly #bound: CallBound;
  // These count if the answer states no usage.
  readonly #input: number;
  readonly #output: number;
  readonly #defaultOutput: number;
  #streams: boolean | undefined;
  #session: string | undefined;
  #tag: string | undefined;
  // From the answer:
  #usage: TokenUsage | undefined;
  /** Generated since the output was stated. */
  #bytes = 0;
  #model: string | undefined;
  #failed: boolean | undefined;
  #seconds = 0;
  /** Of the first and of the last chunk with usage. */
  readonly #excerpts: Json[] = [];
  /** The last chunk, or the whole answer. */
  #last: Json;

  /** `path` is the route of the request without a version, or empty for the arguments of a framework. */
  constructor(
    request: Json,
    path: string,
    { defaultOutput = DEFAULT_OUTPUT, provider }: CallOptions,
    recording?: Length,
  ) {
    this.#request = new RequestReader(request, path, provider, recording);
    const { bound, usualOutput } = this.#request;
    const all = {
      ...bound,
      provider: modelName(provider),
      free: provider === "free",
      defaultOutputTokens: defaultOutput,
    };
    this.#bound = Object.fromEntries(Object.entries(all).filter(([, value]) => value)) as CallBound;
    this.#output = bound.noOutput ? 0 : usualOutput || (bound.maxOutputTokens || defaultOutput) * (bound.choices || 1);
    this.estimate = Math.max(1, bound.inputTokens + this.#output);
    this.#defaultOutput = defaultOutput;
    this.#input = Math.max(1, bound.inputTokens);
  }

  /** Set the session and the tag, and return the agent. The options take precedence over the `metered` block. */
  label<Request>({ agent, session, tag }: Labels<Request>, request: Request): string {
    const block = blockLabels();
    const text = (label: Label<Request>): string | undefined => (typeof label === "string" ? label : label?.(request));
    const payer = text(agent ?? block.agent);
    this.#session = text(session);
    this.#tag = text(tag) ?? block.tag;
    if (!payer) throw new RangeError("a call has no agent: use metered() or the option agent");
    // A node sees a tag only after the call, and would then refuse the whole bill.
    if (this.#tag && (size(this.#tag) > MAX_TAG_BYTES || /\p{Cc}/u.test(this.#tag))) {
      throw new RangeError("a tag must be text of at most 64 bytes");
    }
    return payer;
  }

  /**
   * Wait until the call may take place.
   * @throws RateLimitError if it may not, or the reason of `signal`.
   */
  async reserve(bucket: TokenBucket, agent: string, stream = false, signal?: AbortSignal | null): Promise<void> {
    const { client } = bucket;
    const deadline = client.http.now() + WAIT_FOR_HOLDS_MS;
    let earlier = settlements.get(client);
    let inLine: ReserveOptions["inLine"];
    this.#streams = stream;
    for (;;) {
      try {
        signal?.throwIfAborted();
        await this.#reserveInTurn(bucket, agent, signal, inLine);
        signal?.throwIfAborted(); // A request that is never sent costs nothing.
        return;
      } catch (error) {
        this.cancel();
        if (!(error instanceof RateLimitError)) throw error;
        const { cause = "rate", detail, rightsElsewhere, strict, retryAfterMs = WAIT_FOR_POOL_MS } = error.decision;
        if (detail && !/rate|stopped/.test(cause) && !rightsElsewhere) error.message = detail;
        if (inLine || cause === "pool") throw error;
        const left = Math.ceil(deadline - client.http.now());
        // A node of 0.11.0 offers no wait, but has the line.
        const wait = error.decision.offeredWaitMs ?? (cause === "holds" && strict && left);
        const refillsSoon = /rate|fallback/.test(cause) && retryAfterMs < WAIT_FOR_POOL_MS;
        // Any stated wait makes the answer final.
        if (wait) inLine = { waitMs: Math.max(1, Math.min(wait, left)), signal };
        // The previous call may still hold its estimate.
        else if (earlier) earlier = await earlier.then(() => undefined);
        else if (this.turn && refillsSoon && left > 0) await sleep(retryAfterMs);
        else throw error;
      }
    }
  }

  /**
   * A call in a pool waits for its turn without a hold. The first hold of its kind tells that there is a pool.
   *
   * A call that waits for its limits takes its hold first, and keeps it. If it kept a turn meanwhile, one agent could keep
   * the slots of a whole pool idle.
   */
  async #reserveInTurn(
    bucket: TokenBucket,
    agent: string,
    signal: AbortSignal | null | undefined,
    inLine: ReserveOptions["inLine"],
  ): Promise<void> {
    const { provider: upstream, model } = this.#bound;
    const kind = `${agent} ${upstream} ${model}`;
    const request = { ttl_seconds: CALL_SECONDS, tokens: undefined, call: renamed(this.#bound, snake) };
    const hold = (): Promise<Reservation> =>
      bucket.reserve(agent, this.estimate, { request, session: this.#session, inLine });
    this.turn = undefined;
    this.reservation = undefined;
    if (inLine || !pooled.has(kind)) {
      this.reservation = await hold();
      if (!this.reservation.call?.pool) return;
      insert(pooled, kind, true, MOST_POOLED);
    }
    const turn = new Turn(bucket.client, agent, { upstream, model, stream: this.#streams, input_tokens: this.#input });
    this.turn = turn;
    if (this.reservation && !inLine && /waiting|busy/.test((await turn.send()).state)) {
      await this.reservation.cancel();
      this.reservation = undefined;
    }
    if ((inLine || !this.reservation) && !(await turn.wait(signal))) pooled.delete(kind);
    turn.run();
    this.reservation ??= await hold();
  }

  /** The preferences with which a router chooses no host with higher prices than are held; undefined if it needs none. */
  routing({ provider }: Json): object | undefined {
    const { max_input_price: prompt, max_output_price: completion = 0 } = this.reservation?.call ?? {};
    if (!prompt) return undefined;
    const prices = { ...provider?.max_price };
    for (const [name, most] of Object.entries({ prompt, completion })) {
      if (!(Number.parseFloat(prices[name]) <= Number(most))) prices[name] = Number(most);
    }
    return { ...provider, max_price: prices };
  }

  /** Add a chunk of a stream, or a whole answer. The result is the usage that it reports. */
  add(chunk: Json): TokenUsage | undefined {
    for (const holder of [chunk, chunk?.response, chunk?.message]) {
      this.#model ??= modelName(holder?.model);
      this.#failed ||= Boolean(holder?.error) || holder?.type === "error";
    }
    const holder = holderOf(chunk);
    if (holder) this.#excerpts.splice(1, 1, excerptOf(holder));
    this.#last = chunk;
    this.#seconds ||= Math.ceil(chunk?.usage?.seconds ?? chunk?.duration) || 0;
    this.#bytes += generatedBytes(chunk);
    if (this.#bytes) this.turn?.generating();
    const usage = usageOf(chunk);
    this.state(usage);
    return usage;
  }

  /** Add a usage, each number of which is a total so far. Some servers repeat the same ones, such as zeros, in each chunk. */
  state(usage: TokenUsage | undefined): void {
    if (usage && usage.outputTokens > (this.#usage?.outputTokens ?? 0)) {
      this.#bytes = 0;
      // Ollama begins a stream with an estimate of the input. A usage that omits the cache has only a part of it.
      const cached = (of: TokenUsage): number => of.cachedInputTokens + (of.cacheWriteTokens ?? 0);
      if (this.#usage && usage.inputTokens > cached(usage) && cached(usage) >= cached(this.#usage))
        this.#usage = { ...this.#usage, inputTokens: 0 };
    }
    if (totalOf(usage)) this.#usage = combined([this.#usage, usage], Math.max);
  }

  /** The best estimate of the output that the answer does not account for. A bound is never a bill. */
  #unstated(complete: boolean, bounded: boolean | undefined): number {
    const generated = Math.ceil(this.#bytes / BYTES_PER_TOKEN);
    if (this.#failed || !complete || this.#usage) return generated;
    if (generated) return this.#bound.maxOutputTokens ? Math.min(generated, this.#output) : generated;
    if (this.#bound.route && !this.#bound.maxOutputTokens) return 0; // only a maximum shows that an unknown call is a chat
    const hidden = !this.#last || this.#request.usualOutput || /^batch/.test(this.#bound.serviceTier ?? "");
    if (hidden || !this.#output) return this.#output;
    const shown = Math.ceil(size(JSON.stringify(this.#last)) / BYTES_PER_TOKEN);
    return bounded && !this.#bound.maxOutputTokens ? shown : Math.min(shown, this.#output);
  }

  /**
   * Settle in the background, and bill the usage. `complete` tells whether the model has generated the whole answer.
   * `unseen` is the output that it generates although nobody reads it.
   */
  async settle(complete: boolean, unseen = 0): Promise<void> {
    const { reservation } = this;
    if (!reservation || reservation.settlement) return;
    if (this.#failed && !this.#usage && !this.#bytes) return this.cancel();
    const { provider, free, serviceTier } = this.#bound;
    const { units, outputClass, exactUnits, hiddenTool } = this.#request;
    const bounded = reservation.call?.bounded || reservation.call?.allowance;
    const usage: Json = {
      outputTokens: 0,
      reasoningTokens: 0,
      ...(this.#usage ?? { serviceTier: tierOf({ service_tier: serviceTier }) }),
    };
    // The route selects this tier, and the answer does not name it.
    if (serviceTier === "decisions") usage.serviceTier ||= serviceTier;
    usage.inputTokens ||= this.#input;
    usage.outputTokens += unseen + this.#unstated(complete, bounded);
    if (outputClass) usage[outputClass] ||= usage.outputTokens - usage.reasoningTokens;
    for (const [unit, usual] of Object.entries(units)) {
      usage[unit] ||= (unit === "seconds" && this.#seconds) || usual;
    }
    this.turn?.end(usage);
    const held = reservation.call?.model;
    const model = held === "unknown-route" ? held : (this.#bound.model ?? this.#model);
    const counted = this.#usage || this.#seconds || exactUnits || "images" in units || "characters" in units;
    const cutOff = !complete && this.#bytes > 0;
    const members = reservation.call && {
      provider,
      free,
      answer_model: this.#model,
      estimated: !counted || cutOff,
      tools: { other: hiddenTool || (this.#bound.route && !this.#usage) ? 1 : 0 },
      provider_usage:
        this.#excerpts.length && JSON.stringify(this.#excerpts).length < LARGEST_EXCERPTS ? this.#excerpts : undefined,
      partial_usage: this.#usage ? this.#bytes > 0 : cutOff,
    };
    if (model)
      reservation.use(usage, { model, tag: this.#tag, members, consume: !reservation.bucket.limit || undefined });
    const { client } = reservation;
    const all = Promise.all([settlements.get(client), reservation.settleLater(totalOf(usage), usage)]).then(() => {
      if (settlements.get(client) === all) settlements.delete(client);
    });
    settlements.set(client, all);
    await all;
  }

  /**
   * End a call that has thrown. A provider charges for a request that only its caller has given up: it ends a stream, but
   * finishes any other answer. A bound is never a bill, so a strict hold does not say how long that answer is.
   */
  fail(error: Json, signal: AbortSignal | null | undefined): Promise<void> {
    const names = `${error?.name} ${error?.cause?.name} ${error?.cause?.cause?.name}`;
    if (!signal?.aborted && !/\b(Abort|Timeout|HeadersTimeout|BodyTimeout)Error/.test(names)) return this.cancel();
    const held = this.reservation?.call;
    const isLikely = held && !held.bounded && !held.allowance;
    const output = isLikely ? held.output_tokens : Math.min(this.#output, this.#defaultOutput);
    return this.settle(false, this.#streams ? 0 : output);
  }

  /** Return everything in the background: the call did not take place. */
  async cancel(): Promise<void> {
    this.turn?.end();
    await this.reservation?.settleLater(0);
  }
}
