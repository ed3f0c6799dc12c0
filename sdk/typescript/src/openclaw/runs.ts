// The runs of agents. A run needs tokens to start. If none of its calls can be metered, it is charged when it ends.
import { modelName } from "../answer.js";
import { sleep } from "../http.js";
import { Reservation, reserve } from "../reservation.js";
import type { TokenUsage } from "../types.js";
import { totalOf } from "../usage.js";
import { denied } from "../wire.js";
import type { Model, RunContext, Usage } from "./api.js";
import { type Budgets, nameOf } from "./budgets.js";

const RUN_TOKENS = 20_000;
const RUN_SECONDS = 3600;
const MAX_RUNS = 1000;
/** An attempt reports its usage at most so long after the end of its run. */
const LATE_REPORT_MS = 10_000;

/** One attempt of a run. After a fallback to another model, OpenClaw starts a new attempt with the same ID. */
interface Run {
  readonly agent: string;
  readonly provider: string | undefined;
  readonly reservation?: Reservation;
  /** The call in progress, where OpenClaw's own runtime makes the calls. */
  call?: RunContext | undefined;
  /** The calls count one by one, so the usage of the run must not count again. */
  metered?: boolean;
}

/** What OpenClaw reports at the end of an attempt. */
export interface Report {
  readonly model?: string;
  readonly usage?: Usage;
  readonly assistantTexts?: readonly string[];
}

export const agentOf = ({ agentId, sessionKey }: RunContext): string =>
  agentId ?? /^agent:([^:]+):/.exec(sessionKey ?? "")?.[1] ?? "main";

export class Runs {
  readonly #open = new Map<string | undefined, Run>();

  /** Reserve tokens for a run, or return why it may not start. */
  async start(budgets: Budgets, context: RunContext): Promise<string | undefined> {
    const agent = agentOf(context);
    await this.#take(context.runId)?.reservation?.settleLater(0);
    try {
      const { client, limit } = budgets.bucket;
      const bucket = { agent: nameOf(agent), limit };
      const reservation = await reserve(client, bucket, estimateOf(budgets), { ttlSeconds: RUN_SECONDS });
      if (context.runId) this.#open.set(context.runId, { agent, provider: context.modelProviderId, reservation });
      return undefined;
    } catch (error) {
      return budgets.refuse(agent, error);
    }
  }

  callStarted(context: RunContext): void {
    const run = this.#open.get(context.runId) ?? { agent: agentOf(context), provider: context.modelProviderId };
    run.call = context;
    this.#open.set(context.runId, run);
    // Compactions have no start and no end, and neither has any run without access to conversations.
    for (const [id, { call }] of this.#open) {
      if (this.#open.size <= MAX_RUNS) break;
      if (!call) this.#open.delete(id);
    }
  }

  callEnded({ runId }: RunContext): void {
    const run = this.#open.get(runId);
    if (run) run.call = undefined;
  }

  /** The agent whose call has this header `traceparent`. */
  agentOfTrace(traceparent: string | null): string | undefined {
    const span = traceparent?.split("-")[2];
    return span && [...this.#open.values()].find(({ call }) => call?.trace?.spanId === span)?.agent;
  }

  /** Note that a request is metered by itself. It belongs to the runs of its agent that are calling its model. */
  meterRequest(agent: string, { provider, id }: Model): Promise<void> {
    return this.#meter(agent, ({ call }) => call?.modelProviderId === provider && call.modelId === id);
  }

  /** Note that all calls of a provider are metered one by one. */
  meterProvider(agent: string, provider: string): Promise<void> {
    return this.#meter(agent, (run) => run.provider === provider);
  }

  /** A metered run returns its tokens before its call, which may need them. */
  async #meter(agent: string, matches: (run: Run) => boolean): Promise<void> {
    for (const run of [...this.#open.values()]) {
      if (run.agent !== agent || !matches(run)) continue;
      run.metered = true;
      await run.reservation?.settleLater(0);
    }
  }

  /** Charge an attempt whose calls were not metered. An answer without usage costs the estimate of a run. */
  async report(budgets: Budgets, context: RunContext, { model, usage, assistantTexts }: Report): Promise<void> {
    const run = this.#take(context.runId);
    if (run?.metered) return;
    const used = usageIn(usage);
    const tokens = totalOf(used) || (assistantTexts?.length ? estimateOf(budgets) : 0);
    // Some runtimes, such as Codex, start runs without asking.
    const reservation = run?.reservation ?? afterwards(budgets, agentOf(context));
    if (used && model && modelName(model))
      reservation.use(used, { model, consume: !budgets.bucket.limit || undefined });
    await reservation.settleLater(tokens, used);
  }

  /** Settle a run whose report does not come. If it has succeeded, a model has answered. */
  end({ runId }: RunContext, success: boolean): void {
    const run = this.#open.get(runId);
    if (!run) return;
    sleep(LATE_REPORT_MS, true).then(() => {
      if (this.#open.get(runId) !== run) return;
      this.#take(runId);
      run.reservation?.settleLater(success ? run.reservation.tokens : 0);
    });
  }

  #take(runId: string | undefined): Run | undefined {
    const run = this.#open.get(runId);
    this.#open.delete(runId);
    return run;
  }
}

const estimateOf = ({ config }: Budgets): number =>
  Math.min(config.runTokens ?? RUN_TOKENS, config.capacity ?? Infinity);

/** A reservation of nothing: the client reports what it is settled with, like consumption during an outage. */
function afterwards(budgets: Budgets, agent: string): Reservation {
  const { client, limit } = budgets.bucket;
  const name = nameOf(agent);
  return new Reservation(client, { agent: name, limit }, denied(name, 0, "local"), undefined, {});
}

/** A usage of OpenClaw, which counts cached tokens beside the input. */
export function usageIn(usage: Usage = {}): TokenUsage | undefined {
  const { input = 0, output = 0, cacheRead = 0, cacheWrite = 0 } = usage;
  const inputTokens = input + cacheRead + cacheWrite;
  const outputTokens = Math.max(output, (usage.total ?? usage.totalTokens ?? 0) - inputTokens);
  if (!inputTokens && !outputTokens) return undefined;
  return { inputTokens, outputTokens, cachedInputTokens: cacheRead, cacheWriteTokens: cacheWrite, reasoningTokens: 0 };
}
