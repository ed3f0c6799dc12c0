import { type ChildProcess, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { OpenClawClient } from "../src/index.js";

export const binary = process.env.OPENCLAW_CLAWD_BIN ?? "../../bin/clawd";

/** A port that no other test gets, and that lies below those which the kernel assigns. It stays free while its server restarts. */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const port = randomInt(20_000, 32_000);
    try {
      await claim(port);
      const probe = createTcpServer().listen(port, "127.0.0.1");
      await once(probe, "listening");
      await once(probe.close(), "close");
      return port;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    }
  }
  throw new Error("no port is free");
}

/** Reserves a port until this process ends, with the abstract socket that the Go tests also use. */
async function claim(port: number): Promise<void> {
  if (process.platform !== "linux") return;
  await once(createTcpServer().listen(`\0clawd-test-port-${port}`).unref(), "listening");
}

/** Repeat a check until it holds. */
export async function eventually(holds: () => boolean | Promise<boolean>, what = "the condition"): Promise<void> {
  const deadline = Date.now() + 20_000;
  while (!(await holds())) {
    if (Date.now() > deadline) throw new Error(`${what} did not hold within 20 s`);
    await delay(10);
  }
}

/**
 * Wait until an agent has no open reservation. A stream is settled after its last event has reached the caller. Until
 * then, the agent has paid only the reserved tokens, which can be fewer than the model has used.
 */
export async function settled(client: OpenClawClient, agent: string): Promise<void> {
  const open = (): Promise<{ holds: unknown[] }> => client.request("GET", `/v1/agents/${agent}/reservations`);
  await eventually(async () => (await open()).holds.length === 0, "the settlement");
}

/** A real node. It can be stopped and started again with its data. */
export class ClawdNode {
  #process: ChildProcess | undefined;
  readonly #data = mkdtempSync(join(tmpdir(), "clawd-ts-"));

  private constructor(
    readonly port: number,
    readonly flags: readonly string[],
  ) {}

  static async start(...flags: string[]): Promise<ClawdNode> {
    const node = new ClawdNode(await freePort(), flags);
    await node.start();
    return node;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  async start(): Promise<void> {
    const ports = [`--http-addr=127.0.0.1:${this.port}`, "--peer-addr=127.0.0.1:0", "--gossip-addr=127.0.0.1:0"];
    const child = spawn(binary, ["serve", ...ports, `--data-dir=${this.#data}`, ...this.flags], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    let log = "";
    child.stderr?.on("data", (text) => {
      log = (log + text).slice(-5000);
    });
    this.#process = child;
    await eventually(async () => {
      if (child.exitCode !== null) throw new Error(`clawd ended: ${log}`);
      return fetch(`${this.url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      );
    }, "readiness of the node");
  }

  /** Crash, pause or resume the node. */
  signal(name: "SIGKILL" | "SIGSTOP" | "SIGCONT"): void {
    this.#process?.kill(name);
    if (name === "SIGKILL") this.#process = undefined;
  }

  async stop(): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    if (!child) return;
    const ended = once(child, "exit");
    child.kill("SIGTERM");
    child.kill("SIGCONT");
    await ended;
  }

  async remove(): Promise<void> {
    await this.stop();
    rmSync(this.#data, { recursive: true, force: true });
  }
}

/** Three nodes that know each other. */
export async function threeNodes(): Promise<ClawdNode[]> {
  const seed = `127.0.0.1:${await freePort()}`;
  const nodes = [await ClawdNode.start("--name=a", `--gossip-addr=${seed}`)];
  for (const name of ["b", "c"]) nodes.push(await ClawdNode.start(`--name=${name}`, `--join=${seed}`));
  for (const { url } of nodes) {
    await eventually(async () => {
      const { members, tolerated_failures: tolerated } = await (await fetch(`${url}/v1/cluster`)).json();
      return tolerated === 1 && members.filter(({ state }: { state: string }) => state === "ready").length === 3;
    }, "a cluster of three");
  }
  return nodes;
}

/** An HTTP server on a free port. */
export async function serve(
  handler: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<{ url: string; server: Server; close: () => Promise<void> }> {
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const close = async (): Promise<void> => {
    server.closeAllConnections();
    server.close();
    await once(server, "close");
  };
  return { url: `http://127.0.0.1:${port}`, server, close };
}

export async function bodyOf(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of request) parts.push(part as Buffer);
  return Buffer.concat(parts).toString();
}

/** A proxy in front of a server. `pass` sees each request, and returns false to lose the answer. */
export function proxy(target: string, pass: (request: IncomingMessage) => boolean): ReturnType<typeof serve> {
  return serve(async (request, response) => {
    const body = await bodyOf(request);
    const { host: _, connection: __, "content-length": ___, "transfer-encoding": ____, ...headers } = request.headers;
    const init = { method: request.method ?? "GET", headers: headers as Record<string, string> };
    const answer = await fetch(target + request.url, { ...init, ...(body && { body }) });
    const text = await answer.text();
    if (!pass(request)) return request.socket.destroy();
    const { "content-encoding": _5, "content-length": _6, ...rest } = Object.fromEntries(answer.headers);
    response.writeHead(answer.status, rest).end(text);
  });
}
