// The budgets of a gateway's agents on the nodes, and the sentences that explain a denial.
import { TokenBucket } from "../bucket.js";
import { OpenClawClient } from "../client.js";
import { APIStatusError, RateLimitError } from "../errors.js";
import { sleep } from "../http.js";
import type { Decision } from "../types.js";
import type { Config, PluginApi } from "./api.js";

const DAY = 86_400;
/** How long a process that may end waits for its settlements. */
const DRAIN_MS = 3000;

/** The name of an agent of OpenClaw in clawd. */
export const nameOf = (agent: string): string => `openclaw:${agent}`;

export class Budgets {
  readonly config: Config;
  readonly #logger: PluginApi["logger"];
  readonly #settling = new Set<Promise<unknown>>();
  #bucket: TokenBucket | undefined;

  constructor(api: PluginApi) {
    this.config = api.pluginConfig ?? {};
    this.#logger = api.logger;
  }

  /**
   * Throws if a setting is wrong. That must happen for each call and not when the plugin loads, because OpenClaw runs
   * its agents without a plugin that fails to load.
   */
  get bucket(): TokenBucket {
    const { url, apiKey, onUnavailable, capacity, refillRate, intervalSeconds = DAY } = this.config;
    this.#bucket ??= new TokenBucket(
      new OpenClawClient({ baseUrl: url, apiKey, onUnavailable, waitUntil: (work) => this.#track(work) }),
      capacity === undefined ? undefined : { capacity, refillRate, intervalSeconds },
    );
    return this.#bucket;
  }

  warn(text: string): void {
    this.#logger.warn(`clawd-budget: ${text}`);
  }

  /** Log why an agent may not call a model, and return the reason for its user. Every error is such a reason. */
  refuse(agent: string, error: unknown): string {
    if (error instanceof RateLimitError) {
      const reason = explained(agent, error.decision);
      this.warn(reason);
      return reason;
    }
    this.warn(`${agent} may not call a model: ${error}`);
    if (error instanceof APIStatusError && error.status === 403) {
      return `clawd does not allow this call of ${agent}: ${error.problem.detail ?? error.message}`;
    }
    const rejected = error instanceof APIStatusError && error.status === 401;
    const cause = rejected
      ? "clawd rejects the API key: set apiKey of the plugin clawd-budget to a key with the role consumer."
      : "Correct the settings of the plugin clawd-budget; the log of the gateway has the cause.";
    return `${unchecked(agent)} ${cause}`;
  }

  /** Wait a short time for the settlements that are in progress. */
  async drain(): Promise<void> {
    await Promise.race([Promise.all(this.#settling), sleep(DRAIN_MS, true)]);
  }

  async close(): Promise<void> {
    await this.drain();
    await this.#bucket?.client.close();
  }

  #track(work: Promise<unknown>): void {
    this.#settling.add(work);
    work.finally(() => this.#settling.delete(work));
  }
}

const unchecked = (agent: string): string => `The budget of ${agent} cannot be checked.`;

/** A denial for the user of an agent. */
function explained(agent: string, decision: Decision): string {
  const { reason, source, limit, tokens, retryAfterMs, rightsElsewhere, cause, detail } = decision;
  if (detail && /^(unpriced|unbounded|too_large)$/.test(cause ?? "")) return detail;
  if (reason !== undefined) return `${agent} is stopped: ${reason}`;
  if (rightsElsewhere || (source !== "node" && !limit)) return unchecked(agent);
  if (cause === "fallback") return `${unchecked(agent)} It has used what it may use while clawd is unavailable.`;
  if (retryAfterMs === undefined) return `${agent} needs ${tokens} tokens, more than its whole budget.`;
  return `${agent} has used up its budget${whenAgain(retryAfterMs)}.`;
}

function whenAgain(ms: number): string {
  const minutes = Math.ceil(ms / 60_000);
  return `; more is available in ${minutes < 120 ? `${minutes} min` : `${Math.ceil(minutes / 60)} h`}`;
}
