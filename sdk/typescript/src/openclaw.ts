import { combined, modelName } from "./answer.js";
import { ModelCall } from "./call.js";
import { OpenClawClient } from "./client.js";
import { RateLimitError } from "./errors.js";
import { sleep } from "./http.js";
import { limitOf } from "./limit.js";
import { type Reservation, reserve } from "./reservation.js";
import type { Decision, OnUnavailable, TokenUsage } from "./types.js";

interface Config {
  readonly url?: string;
  readonly apiKey?: string;
  readonly capacity?: number;
  readonly refillRate?: number;
  readonly intervalSeconds?: number | string;
  readonly runTokens?: number;
  readonly providers?: readonly string[];
  readonly onUnavailable?: Exclude<OnUnavailable, "raise">;
}

// The parts of OpenClaw's plugin API that this plugin uses.

interface RunContext {
  readonly runId?: string;
  readonly agentId?: string;
  readonly modelProviderId?: string;
}

interface Usage {
  readonly input?: number;
  readonly output?: number;
  readonly cacheRead?: number;
  readonly cacheWrite?: number;
  readonly total?: number;
  readonly totalTokens?: number;
}

interface Message {
  readonly usage?: Usage;
  readonly [field: string]: unknown;
}

interface MessageStream extends AsyncIterable<unknown> {
  result(): Promise<Message>;
}

type StreamFunction = (
  model: { readonly api: string; readonly provider: string; readonly id: string },
  context: { readonly messages: unknown; readonly systemPrompt?: string; readonly tools?: unknown },
  options?: { readonly maxTokens?: number },
) => MessageStream | Promise<MessageStream>;

interface PluginApi {
  readonly pluginConfig?: Config;
  readonly logger: { warn(text: string): void };
  on(hook: string, handler: (event: never, context: RunContext) => unknown): void;
  registerProvider(provider: {
    id: string;
    label: string;
    auth: [];
    wrapStreamFn(context: { agentId?: string; streamFn?: StreamFunction }): StreamFunction | undefined;
  }): void;
}

const DAY = 86_400;
const RUN_TOKENS = 20_000;
const RUN_SECONDS = 3600;

/**
 * A plugin for the OpenClaw gateway: each agent has a budget. A run reserves tokens before it starts and is charged what
 * its model calls used. Calls of the configured `providers` are metered one by one, which also stops a run that loops.
 */
const plugin = {
  id: "clawd-budget",
  name: "clawd budget",
  description: "Gives each agent a budget of tokens, shared by all gateways.",

  register(api: PluginApi): void {
    const config = api.pluginConfig ?? {};
    const { capacity, refillRate, intervalSeconds = DAY, providers = [] } = config;
    const client = new OpenClawClient({
      baseUrl: config.url,
      apiKey: config.apiKey,
      onUnavailable: config.onUnavailable,
    });
    const limit = capacity === undefined ? undefined : limitOf({ capacity, refillRate, intervalSeconds });
    const runs = new Map<
      string,
      { reservation: Reservation; used: number; usage?: TokenUsage | undefined; ended: boolean }
    >();

    /** Reserve tokens, or return why the agent may not go on. */
    async function admit<T>(
      agentId: string | undefined,
      hold: (name: string) => Promise<T>,
    ): Promise<T | string | undefined> {
      const agent = agentId ?? "main";
      try {
        return await hold(`openclaw:${agent}`);
      } catch (error) {
        if (error instanceof RateLimitError) return explained(agent, error.decision);
        // OpenClaw blocks a run whose hook fails: a mistake in the configuration must not stop every agent.
        api.logger.warn(`clawd-budget: ${error}`);
        return config.onUnavailable === "deny" ? unchecked(agent) : undefined;
      }
    }

    api.on("before_agent_run", async (_event, { runId, agentId, modelProviderId }) => {
      if (modelProviderId && providers.includes(modelProviderId)) return undefined; // metered call by call
      const size = Math.min(config.runTokens ?? RUN_TOKENS, capacity ?? Infinity);
      const reservation = await admit(agentId, (agent) =>
        reserve(client, { agent, limit }, size, { ttlSeconds: RUN_SECONDS }),
      );
      if (typeof reservation === "string") {
        return { outcome: "block", reason: "budget", message: reservation, category: "budget" };
      }
      if (runId && reservation) runs.set(runId, { reservation, used: 0, ended: false });
      return undefined;
    });

    // An attempt reports its usage when it ends: before or after the end of its run.
    api.on("llm_output", async ({ runId, model, usage }: { runId: string; model?: string; usage?: Usage }) => {
      const run = runs.get(runId);
      if (!run) return;
      run.used += totalOf(usage);
      run.usage = combined([run.usage, usageIn(usage)], (a, b) => a + b);
      // After a fallback, the whole run has the price of its last model.
      if (run.usage && model && modelName(model)) run.reservation.use(run.usage, { model });
      if (run.ended) finish(runId);
      else await run.reservation.update(run.used);
    });
    api.on("agent_end", (_event, { runId }) => {
      const run = runs.get(runId ?? "");
      if (!run || !runId) return;
      run.ended = true;
      if (run.used) finish(runId);
      else sleep(10_000, true).then(() => finish(runId));
    });
    function finish(runId: string): void {
      const run = runs.get(runId);
      runs.delete(runId);
      run?.reservation.settleLater(run.used, run.usage);
    }
    api.on("gateway_stop", () => client.close());

    for (const id of providers) {
      api.registerProvider({
        id,
        label: id,
        auth: [],
        wrapStreamFn: ({ agentId, streamFn }) =>
          streamFn &&
          (async (model, context, options) => {
            const { messages, systemPrompt, tools } = context;
            const request = { model: model.id, messages, system: systemPrompt, tools, max_tokens: options?.maxTokens };
            const call = new ModelCall(request, "", { provider: model.provider });
            call.estimate = Math.min(call.estimate, capacity ?? Infinity);
            const refusal = await admit(agentId, (agent) => call.reserve({ client, limit }, agent));
            // A finished message ends the run. After an error, OpenClaw would try again.
            if (typeof refusal === "string") return finished(model, refusal);
            const stream = (async () => streamFn(model, context, options))();
            stream
              .then((started) => started.result())
              .then(
                (message) => {
                  call.state(usageIn(message.usage));
                  return call.settle(false);
                },
                () => call.cancel(),
              );
            return stream;
          }),
      });
    }
  },
};

export default plugin;

function totalOf(usage: Usage = {}): number {
  const { input = 0, output = 0, cacheRead = 0, cacheWrite = 0 } = usage;
  return usage.total ?? usage.totalTokens ?? input + output + cacheRead + cacheWrite;
}

/** A usage of OpenClaw, which counts cached tokens beside the input. */
function usageIn(usage: Usage = {}): TokenUsage | undefined {
  const { input = 0, output = 0, cacheRead = 0, cacheWrite = 0 } = usage;
  const inputTokens = input + cacheRead + cacheWrite;
  const outputTokens = Math.max(output, totalOf(usage) - inputTokens);
  if (!inputTokens && !outputTokens) return undefined;
  return { inputTokens, outputTokens, cachedInputTokens: cacheRead, cacheWriteTokens: cacheWrite, reasoningTokens: 0 };
}

const unchecked = (agent: string): string => `The budget of ${agent} cannot be checked.`;

/** A denial for the user of an agent. */
function explained(agent: string, decision: Decision): string {
  const { reason, source, limit, tokens, retryAfterMs, rightsElsewhere, cause, detail } = decision;
  if (detail && (cause === "unpriced" || cause === "unbounded")) return detail;
  if (reason !== undefined) return `${agent} is stopped: ${reason}`;
  if (rightsElsewhere || (source !== "node" && !limit)) return unchecked(agent);
  if (retryAfterMs === undefined) return `${agent} needs ${tokens} tokens, more than its whole budget.`;
  return `${agent} has used up its budget${whenAgain(retryAfterMs)}.`;
}

function whenAgain(ms: number): string {
  const minutes = Math.ceil(ms / 60_000);
  return `; more is available in ${minutes < 120 ? `${minutes} min` : `${Math.ceil(minutes / 60)} h`}`;
}

/** A stream that consists of one message without a call of the model. */
function finished(model: { api: string; provider: string; id: string }, text: string): MessageStream {
  const cost = { input: 0, output: 0, cacheRead: 0, cacheWrite: 0, total: 0 };
  const message = {
    role: "assistant",
    content: [{ type: "text", text }],
    api: model.api,
    provider: model.provider,
    model: model.id,
    usage: { input: 0, output: 0, cacheRead: 0, cacheWrite: 0, totalTokens: 0, cost },
    stopReason: "stop",
    timestamp: Date.now(),
  };
  return {
    result: async () => message,
    async *[Symbol.asyncIterator]() {
      yield { type: "start", partial: message };
      yield { type: "done", reason: "stop", message };
    },
  };
}
