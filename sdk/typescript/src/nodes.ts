// Locks and watches choose their nodes themselves, because a node that is cut off still counts as healthy.
import { APIConnectionError, APIStatusError } from "./errors.js";
import { Http } from "./http.js";
import { type ClientOptions, secret, urls } from "./settings.js";

/** The nodes of a client, by their number. */
export class Nodes {
  readonly now: () => number;
  readonly retries: number;
  readonly count: number;
  /** The node that all locks of the client use. */
  forLocks = 0;
  readonly #urls: readonly string[];
  readonly #options: ClientOptions;

  constructor(options: ClientOptions) {
    this.now = options.clock ?? (() => performance.now());
    this.retries = options.maxRetries ?? 2;
    this.#urls = urls(options.baseUrl);
    this.count = this.#urls.length;
    this.#options = { ...options, apiKey: secret(options) ?? "", maxRetries: 0 };
  }

  after(node: number): number {
    return (node + 1) % this.count;
  }

  /** A sender that makes one attempt at one node. Its failures do not take the node from the client's other calls. */
  at(node: number, timeoutMs = this.#options.timeoutMs): Http {
    return new Http({ ...this.#options, baseUrl: this.#urls[node], timeoutMs });
  }
}

/** Whether another attempt can succeed after an error. */
export const mayPass = (error: unknown): boolean =>
  error instanceof APIStatusError
    ? error.status >= 500 || [408, 412, 425, 429].includes(error.status)
    : error instanceof APIConnectionError;
