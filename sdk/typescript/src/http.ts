import { dispatch, dispatcherOfFetch, isUnobserved, parsed } from "./dispatch.js";
import { APIConnectionError, APIStatusError, ConfigurationError } from "./errors.js";
import type { Answer, Call, Send } from "./exchange.js";
import { type ClientOptions, secret, urls } from "./settings.js";
import { SharedHolds } from "./sharedholds.js";
import { startTimeout, type Timer } from "./timeout.js";

/** One node, and what is known about its health. An unavailable node is left alone until a probe succeeds. */
interface Endpoint {
  readonly url: string;
  readonly origin: string;
  /** The path of the URL, without a slash at the end. */
  readonly prefix: string;
  shared?: SharedHolds;
  /** The probe that the calls share which wait at this node. */
  silence?: Promise<Error | undefined> | undefined;
  down: boolean;
  failures: number;
  errors: number;
  probeAt: number;
}

/** Longest pause that an answer may ask for; beyond it, the caller gets the error. */
const LONGEST_WAIT = 8000;
const FIRST_PROBE = 50;
const LAST_PROBE = 5000;
/** The first part of an outage, in which a call that needs a node waits for one. */
const RESTART_WAIT = 5000;
/** The longest pause between two probes in that time. */
const RESTART_PROBE = 250;
/** A probe that is overdue by so much will not come: a caller tries the node instead. */
const ABANDONED = 10_000;
const ERRORS_UNTIL_DOWN = 3;
const NOT_SENT = /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused/;

/** Whether a healthy node cannot answer this one request yet. */
export const isPostponed = (error: unknown): boolean =>
  error instanceof APIStatusError && error.problem.code === "postponed";

/** Whether a node may have carried out a call despite its error. */
export const mayHaveCounted = (error: unknown): boolean =>
  error instanceof APIStatusError ? error.status === 502 || error.status === 504 : Object(error).maybeDone === true;

/** Says that a model call can wait for the open calls of a tight budget. The value is how long it can wait for a rate. */
export const PATIENCE = { "clawd-patience": "0" };

export const newKey = (): string => crypto.randomUUID().replaceAll("-", "");

/** Resolve later. In the background, that does not keep the process alive. */
export function sleep(ms: number, background = false): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms) as { unref?: () => void };
    if (background) timer.unref?.();
  });
}

/** Do work that a timer cancels. On Fastly, which has no signals, the work goes on, but nobody waits. */
function inTime<T>(timer: Timer, work: (signal?: AbortSignal) => Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const controller = typeof AbortSignal === "undefined" ? undefined : new AbortController();
    const answer = work(controller?.signal);
    const stop = timer((error) => {
      controller?.abort(error);
      reject(error);
    });
    answer.then(resolve, reject).finally(stop);
  });
}

/** How long to wait before the same request, as the answer says; nonsense counts as not said. */
export function retryAfterMs(headers: Answer["headers"]): number | undefined {
  for (const [name, scale] of [
    ["retry-after-ms", 1],
    ["retry-after", 1000],
  ] as const) {
    const text = headers.get(name)?.trim();
    if (!text) continue;
    const wait = /^[\d.]+$/.test(text)
      ? Number(text) * scale
      : Date.parse(text) - Date.parse(headers.get("date") ?? ""); // the server's own clock
    if (wait >= 0 && wait <= 86_400_000) return wait;
  }
  return undefined;
}

/** What helps after an answer that is an error: another node, the same request later, or nothing. */
export function remedy(
  { status, headers }: Pick<Answer, "status" | "headers">,
  repeatable: boolean,
): "elsewhere" | "later" | undefined {
  const advice = headers.get("x-should-retry");
  if (advice === "false") return undefined;
  // A gateway does not know whether the node carried out the call.
  if ((status === 502 || status === 504) && !repeatable) return undefined;
  if (status >= 500 && status !== 501 && status !== 505) return "elsewhere";
  const first = status === 409 && retryAfterMs(headers) !== undefined; // the first attempt is still in progress
  return advice === "true" || first || status === 408 || status === 425 || status === 429 ? "later" : undefined;
}

/** The pause before another round over all nodes; undefined if another round does not help. */
export function pauseMs(error: Error, round: number, atOnce: boolean, random = Math.random): number | undefined {
  const backoff = Math.min(500 * 2 ** round, LONGEST_WAIT) * (1 - 0.25 * random());
  if (!(error instanceof APIStatusError)) return atOnce ? undefined : backoff;
  const wait = error.retryAfterMs;
  if (wait !== undefined) return wait <= LONGEST_WAIT ? wait * (1 + 0.1 * random()) : undefined;
  return atOnce && error.status >= 500 ? undefined : backoff;
}

/** The members of an object that have a value. Requests convert them to text. */
const given = (members: object = {}): [string, string][] =>
  Object.entries(members).filter(([, value]) => value !== undefined);

/** Read an answer, as JSON if it has that type. */
export async function answerOf(response: Response): Promise<Answer> {
  const { status, headers } = response;
  return { status, headers, body: parsed(await response.text(), headers) };
}

/** Sends calls to the first healthy node, and remembers which nodes are not. */
export class Http {
  readonly now: () => number;
  readonly #endpoints: Endpoint[];
  readonly #headers: Record<string, string>;
  readonly #timeout: number;
  readonly #retries: number;
  readonly #fetch: typeof fetch | undefined;
  #restartEnd = 0;
  /** How many requests await their answer. */
  inProgress = 0;
  /** How many calls have succeeded. */
  successes = 0;
  /** Called when a node needs to be probed. */
  wake: () => void = () => {};

  constructor(options: ClientOptions) {
    this.now = options.clock ?? (() => performance.now());
    this.#endpoints = urls(options.baseUrl).map((url) => {
      const { origin, pathname } = new URL(url);
      return { url, origin, prefix: pathname.replace(/\/$/, ""), down: false, failures: 0, errors: 0, probeAt: 0 };
    });
    const key = secret(options);
    this.#headers = { accept: "application/json, application/problem+json, */*" };
    if (key) this.#headers.authorization = `Bearer ${key}`;
    this.#timeout = positive("timeoutMs", options.timeoutMs ?? 2000);
    this.#retries = options.maxRetries ?? 2;
    this.#fetch = options.fetch;
  }

  /** Takes the frequent calls, unless the program has passed its own `fetch`. */
  get dispatcher(): ReturnType<typeof dispatcherOfFetch> {
    return this.#fetch ? undefined : dispatcherOfFetch();
  }

  /** Make a call that is repeated elsewhere only if it had no effect. Its caller tries again in another way. */
  attempt(call: Call): Promise<Answer> {
    return this.execute(call, true, 0, true);
  }

  /** Whether any node is believed to be healthy. */
  get usable(): boolean {
    return this.#endpoints.some((one) => !one.down);
  }

  /** When the next probe is due; Infinity while all nodes are healthy. */
  get nextProbe(): number {
    return Math.min(...this.#endpoints.filter((one) => one.down).map((one) => one.probeAt));
  }

  /**
   * Make a call: at another node if one fails, and again if its answer asks for that. With `atOnce`, nodes that are
   * down are left alone and there is no second round, because the caller can decide without them.
   */
  async execute(call: Call, atOnce = false, retries = this.#retries, isFirst = atOnce && retries > 0): Promise<Answer> {
    const tried = new Set<Endpoint>();
    const repeatable = call.repeatable || call.key !== undefined;
    let downToo = !atOnce;
    let round = 0;
    let { needsNode } = call;
    const waitEnd = call.waitMs && this.now() + call.waitMs;
    // A lone address may be a balancer, so its first failure proves nothing.
    let spare = isFirst && this.#endpoints.length === 1;
    let error: Error | undefined;
    let doubt: Error | undefined; // of an attempt that may have taken effect
    for (;;) {
      const endpoint = this.#pick(tried, downToo);
      if (!endpoint && needsNode?.() && (await this.#awaitRestart())) {
        needsNode = undefined; // A node that only passes its probes begins one outage after the other.
        tried.clear();
        continue;
      }
      if (!endpoint) {
        const pause = error && round < retries ? pauseMs(error, round, atOnce) : undefined;
        if (pause === undefined) throw doubt ?? error ?? new APIConnectionError("no node can be reached");
        await sleep(pause);
        round++;
        tried.clear();
        downToo ||= error instanceof APIStatusError;
        continue;
      }
      // A repetition has only the rest of the wait.
      if (waitEnd && error) call.waitMs = Math.max(1, Math.floor(waitEnd - this.now()));
      let answer: Answer;
      try {
        answer = await (call.sharedFor ? this.#sendShared(endpoint, call) : this.#send(endpoint, call));
      } catch (cause) {
        if (!(cause instanceof APIConnectionError)) throw cause;
        if (!spare) {
          this.#unhealthy(endpoint);
          tried.add(endpoint);
        }
        if (cause.maybeDone && !repeatable) throw cause;
        if (cause.maybeDone) doubt = cause;
        call.isInDoubt ||= cause.maybeDone;
        error = cause;
        spare = false;
        continue;
      }
      const { status, body, headers } = answer;
      // A 429 may also come from a limit on API calls, which decides nothing about the bucket.
      if (status < 300 || (status === 429 && body?.allowed === false)) {
        this.#healthy(endpoint);
        this.successes++;
        return answer;
      }
      const wait = retryAfterMs(headers);
      const detail = body?.detail ?? body?.title ?? String(body).slice(0, 200);
      error = new APIStatusError(`${call.method} ${call.path}: ${status}: ${detail}`, status, Object(body), wait);
      call.isInDoubt ||= mayHaveCounted(error);
      const next = remedy(answer, repeatable);
      const postponed = isPostponed(error);
      if (spare && status >= 500 && next && !postponed) {
        spare = false;
        continue;
      }
      // A node that names a field is well: it has waited in vain for other nodes.
      if (status < 500 || body?.field || postponed) this.#healthy(endpoint);
      else if (++endpoint.errors >= ERRORS_UNTIL_DOWN || (status === 503 && wait !== undefined)) {
        this.#unhealthy(endpoint, wait);
      }
      if (!next || (atOnce && postponed)) throw error;
      for (const one of next === "elsewhere" ? [endpoint] : this.#endpoints) tried.add(one);
    }
  }

  /** How long calls still wait for a node that restarts; at most 0 unless an outage has just begun. */
  get #restartLeft(): number {
    return this.usable ? 0 : this.#restartEnd - this.now();
  }

  /** Wait during the first seconds of an outage. True if a node is back. */
  async #awaitRestart(): Promise<boolean> {
    for (let left = this.#restartLeft; left > 0; left = Math.min(left - FIRST_PROBE, this.#restartLeft)) {
      await sleep(FIRST_PROBE);
      if (this.usable) return true;
    }
    return false;
  }

  /** Probe the nodes that are due. */
  async probe(): Promise<void> {
    const due = this.#endpoints.filter((one) => one.down && one.probeAt <= this.now());
    await Promise.all(
      due.map(async (endpoint) => {
        try {
          const { status } = await this.#send(endpoint, { method: "GET", path: "/readyz" });
          if (status < 500) this.#healthy(endpoint);
          else this.#unhealthy(endpoint);
        } catch {
          this.#unhealthy(endpoint);
        }
      }),
    );
  }

  #pick(tried: Set<Endpoint>, downToo: boolean): Endpoint | undefined {
    const left = this.#endpoints.filter((one) => !tried.has(one));
    const found = left.find((one) => !one.down);
    if (found || downToo) return found ?? left[0];
    const abandoned = left.find((one) => this.now() >= one.probeAt + ABANDONED);
    if (abandoned) abandoned.probeAt = this.now(); // one caller tries it
    return abandoned;
  }

  /** Make an attempt together with other calls. A call without company does not wait for the end of the turn. */
  async #sendShared(endpoint: Endpoint, call: Call): Promise<Answer> {
    if (!this.inProgress || !isUnobserved(this.dispatcher)) return this.#send(endpoint, call);
    const batch = { method: "POST", path: "/v1/hold-batch", headers: PATIENCE, frequent: true };
    endpoint.shared ??= new SharedHolds((json) => this.#send(endpoint, batch, json), this.now);
    return (await endpoint.shared.send(call)) ?? this.#send(endpoint, call);
  }

  async #send(endpoint: Endpoint, call: Call, json = JSON.stringify(call.body)): Promise<Answer> {
    const query = call.waitMs || call.query ? given({ wait_ms: call.waitMs, ...call.query }) : [];
    const path = call.path + (query.length ? `?${new URLSearchParams(query)}` : "");
    const headers: Record<string, string> = { ...this.#headers };
    for (const [name, value] of given(call.headers)) headers[name] = value;
    if (call.key) headers["idempotency-key"] = `"${call.key}"`;
    // The API key goes to the configured node only.
    const init: RequestInit = { method: call.method, headers, redirect: "manual" };
    if (json !== undefined) {
      headers["content-type"] = "application/json";
      init.body = json;
    }
    this.inProgress++;
    try {
      const timer: Timer = (giveUp) => this.#startTimer(endpoint, call, giveUp);
      const dispatcher = call.frequent && this.dispatcher;
      if (dispatcher) {
        headers["user-agent"] = "node"; // as in `fetch`: some firewalls demand the header
        headers["accept-encoding"] = "identity"; // Only `fetch` can decompress.
        const { origin, prefix } = endpoint;
        const request = { origin, path: prefix + path, method: call.method, headers, body: init.body };
        return await dispatch(dispatcher, request, timer);
      }
      return await inTime(timer, (signal) => {
        const send: Send = (init) => (this.#fetch ?? fetch)(endpoint.url + path, init);
        if (signal) init.signal = signal;
        return call.exchange?.(send, init) ?? send(init).then(answerOf);
      });
    } catch (cause) {
      if (call.signal?.aborted) {
        call.isInDoubt = true;
        throw call.signal.reason;
      }
      const reason = (cause as { cause?: { code?: string } }).cause?.code ?? (cause as { code?: string }).code;
      const text = `${endpoint.url}: ${reason ?? (cause as Error).message}`;
      throw new APIConnectionError(text, !NOT_SENT.test(String(reason)), { cause });
    } finally {
      this.inProgress--;
    }
  }

  /**
   * A node sends nothing while a call waits in its line, so a paused node looks like a healthy one. Short requests would
   * tell them apart, but each would begin at the end of the line, so a probe does. A single address is not probed: its
   * calls have nowhere to go, and a balancer would lead the probe anywhere.
   */
  #startTimer(endpoint: Endpoint, { waitMs = 0, signal }: Call, giveUp: (error: Error) => void): () => void {
    const stop = startTimeout(this.#timeout + waitMs, giveUp);
    const isWatched = waitMs > this.#timeout && this.#endpoints.length > 1;
    if (!isWatched && !signal) return stop;
    const abort = (): void => giveUp(signal?.reason);
    signal?.addEventListener("abort", abort);
    const watch = setInterval(async () => {
      if (isWatched) endpoint.silence ??= this.#silenceOf(endpoint);
      const timeout = await endpoint.silence;
      if (timeout) giveUp(timeout);
    }, this.#timeout / 4);
    return () => {
      stop();
      clearInterval(watch);
      signal?.removeEventListener("abort", abort);
    };
  }

  /** The timeout of a probe. A node that drains refuses connections, but still answers its waiting calls. */
  async #silenceOf(endpoint: Endpoint): Promise<Error | undefined> {
    const cause = await this.#send(endpoint, { method: "GET", path: "/livez" }).then(
      () => {},
      (error) => error.cause,
    );
    sleep(this.#timeout / 8, true).then(() => {
      endpoint.silence = undefined;
    });
    return cause?.name === "TimeoutError" ? cause : undefined;
  }

  #healthy(endpoint: Endpoint): void {
    endpoint.down = false;
    endpoint.failures = endpoint.errors = 0;
  }

  #unhealthy(endpoint: Endpoint, wait?: number): void {
    const pause = wait ?? FIRST_PROBE * 2 ** Math.min(endpoint.failures, 20) * (1 - 0.25 * Math.random());
    // If this was the last healthy node, an outage begins.
    if (!endpoint.down) this.#restartEnd = this.now() + RESTART_WAIT;
    endpoint.down = true;
    const longest = this.#restartLeft > 0 ? RESTART_PROBE : LAST_PROBE;
    if (pause < longest) endpoint.failures++;
    endpoint.probeAt = this.now() + Math.min(pause, longest);
    this.wake();
  }
}

/** Check an option that must be a number above 0. */
export function positive(name: string, value: number): number {
  if (!(value > 0)) throw new ConfigurationError(`${name} must be above 0, not ${value}`);
  return value;
}
