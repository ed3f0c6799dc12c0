// Runs a real OpenClaw gateway: `make sdk-platforms` installs it and cuts it off from the network.
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { OpenClawClient } from "../../src/index.js";
import { MockModel } from "../model.js";
import { ClawdNode, freePort } from "../support.js";

const openclaw = join(process.env.OPENCLAW_PACKAGE ?? "", "openclaw.mjs");
const example = /^```json\n(.*?)^```/ms.exec(readFileSync("README.md", "utf8"))?.[1] ?? "";
const entry = JSON.parse(example).plugins.entries["clawd-budget"];
const BUDGET = 100_000;
const CALL = 30_000;

interface Explanation {
  readonly lastDenial?: { readonly at: string };
}

let node: ClawdNode;
let model: MockModel;
let home: string;
let gateway: ChildProcess | undefined;

beforeEach(async () => {
  [node, model] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  model.inputTokens = CALL - 20;
  home = mkdtempSync(join(tmpdir(), "openclaw-"));
});
afterEach(async () => {
  if (gateway && gateway.exitCode === null) {
    gateway.kill("SIGTERM");
    await once(gateway, "exit");
  }
  await model?.close();
  await node?.remove();
  rmSync(home, { recursive: true, force: true });
});

/** Run a gateway with the configuration of the README and a heartbeat, until the plugin has denied twice: it then backs off. */
async function runUntilDenied(settings: object): Promise<void> {
  const state = join(home, "state");
  mkdirSync(state);
  const provider = {
    baseUrl: `${model.url}/v1`,
    apiKey: "k",
    api: "openai-completions",
    models: [{ id: "gpt-4o", name: "mock", contextWindow: 100_000, maxTokens: 1000 }],
  };
  const config = {
    update: { checkOnStart: false },
    gateway: { mode: "local", auth: { mode: "none" } },
    models: { providers: { mock: provider } },
    agents: {
      defaults: { model: { primary: "mock/gpt-4o" }, heartbeat: { every: "3s", target: "none", timeoutSeconds: 120 } },
    },
    plugins: {
      load: { paths: [resolve(".")] },
      entries: {
        "clawd-budget": {
          ...entry,
          config: { ...entry.config, url: node.url, capacity: BUDGET, ...settings },
        },
      },
    },
  };
  writeFileSync(join(state, "openclaw.json"), JSON.stringify(config));
  const env = { ...process.env, HOME: home, OPENCLAW_STATE_DIR: state };
  const port = String(await freePort());
  gateway = spawn(process.execPath, [openclaw, "gateway", "run", "--port", port, "--bind", "loopback"], { env });
  let log = "";
  gateway.stdout?.on("data", (text) => {
    log += text;
  });
  gateway.stderr?.on("data", (text) => {
    log += text;
  });
  const client = new OpenClawClient({ baseUrl: node.url });
  const denials = new Set<unknown>();
  const deadline = Date.now() + 300_000;
  while (denials.size < 2) {
    assert.equal(gateway.exitCode, null, `the gateway ended: ${log.slice(-3000)}`);
    assert.ok(Date.now() < deadline, `${model.calls} calls, ${denials.size} denials: ${log.slice(-3000)}`);
    await delay(500);
    const agent = await client.request<Explanation>("GET", "/v1/agents/openclaw%3Amain/explain");
    if (agent.lastDenial) denials.add(agent.lastDenial.at);
  }
}

test("a heartbeat on an idle session cannot spend more than the budget", { timeout: 600_000 }, async () => {
  await runUntilDenied({ runTokens: CALL });
  assert.ok(model.calls >= 1 && model.calls * CALL <= BUDGET, `${model.calls} calls reached the model`);
});

test("a run that loops ends with the budget", { timeout: 600_000 }, async () => {
  model.loops = true;
  await runUntilDenied({ providers: ["mock"] });
  // The last call may use more than its estimate.
  assert.ok(model.calls >= 2 && (model.calls - 1) * CALL <= BUDGET, `${model.calls} calls reached the model`);
});
