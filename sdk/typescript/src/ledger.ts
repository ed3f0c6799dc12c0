import { APIConnectionError, APIStatusError } from "./errors.js";
import { type Answer, type Call, type Http, isPostponed, newKey } from "./http.js";
import type { Limit } from "./types.js";
import { renamed, snake } from "./wire.js";

/** A bucket on the nodes: an agent, and the limit that the caller brings along. */
export interface Bucket {
  readonly agent: string;
  readonly limit: Limit | undefined;
}

/** Identifies a bucket here. Nodes take all spellings of Unicode for the same name. Fastly cannot convert them. */
export function keyOf({ agent, limit }: Bucket): string {
  const key = `${limit ? JSON.stringify(limit) : ""}\0${agent}`;
  return key.normalize?.("NFC") ?? key;
}

/** A request as a line of a log, from which an operator can repeat it. */
export const lineOf = ({ path, body }: Call): string => `\nPOST ${path} ${JSON.stringify(body)}`;

export function logUnbilled(cause: unknown, bill: Call | undefined): void {
  console.error(`clawd: a call is not billed: ${cause}${bill ? lineOf(bill) : ""}`);
}

interface Debt extends Bucket {
  tokens: number;
  /** The bucket was empty: not before this instant. */
  notBefore: number;
  /** What the bucket had left when it denied the whole amount. */
  ask?: number | undefined;
}

interface Report {
  readonly call: Call;
  readonly parts: readonly (Bucket & { readonly tokens: number })[];
}

const MAX_CHECKS = 256;
const ROUNDS = 20;
const LONGEST_DEBT_PAUSE = 5000;

/**
 * What the nodes do not know yet: tokens that were consumed without them, as one amount for each bucket, and calls
 * whose answer was lost, which keep their idempotency keys.
 */
export class Ledger {
  readonly #debts = new Map<string, Debt>();
  readonly #calls: Report[] = [];
  #sending: Promise<void> | undefined;
  #inFlight = 0;
  #closedUntil = 0;
  /** Settlements and usage events that no node has answered. */
  readonly bills = new Set<Call>();
  /** Settlements at their first attempt. Each metered call passes here, and a set would cost it more. */
  readonly settling: Call[] = [];
  /** Settlements and usage events that the client does not repeat, although no node has accepted them. */
  lostBills = 0;
  /** Tokens that no node accepted. */
  dropped = 0;

  constructor(
    readonly http: Http,
    readonly maxKeys: number,
  ) {}

  /** Tokens that no node is known to know of. */
  get total(): number {
    let total = this.#inFlight;
    for (const debt of this.#debts.values()) total += debt.tokens;
    for (const report of this.#calls) total += sum(report);
    return total;
  }

  /** The settlements and usage events that wait for a node. */
  get waiting(): Call[] {
    return [...this.bills, ...this.settling];
  }

  get empty(): boolean {
    return !this.#debts.size && !this.#calls.length && !this.#sending;
  }

  /** Whether only the bills of calls that were already granted have room. */
  get full(): boolean {
    return this.#calls.length >= this.maxKeys;
  }

  /** When there is something to report. */
  get nextDue(): number | undefined {
    if (this.#calls.length) return this.#closedUntil;
    const due = [...this.#debts.values()].map((debt) => debt.notBefore);
    return due.length ? Math.max(Math.min(...due), this.#closedUntil) : undefined;
  }

  /** Note consumption. False if there is no room, so that it must not be granted. */
  owe(bucket: Bucket, tokens: number): boolean {
    const key = keyOf(bucket);
    const debt = this.#debts.get(key);
    if (!debt && this.#debts.size >= this.maxKeys) return false;
    if (debt) debt.tokens += tokens;
    else this.#debts.set(key, { ...bucket, tokens, notBefore: 0 });
    this.http.wake();
    return true;
  }

  /** Repeat a call until it is answered. `parts` are the tokens that it consumes. */
  report(call: Call, parts: Report["parts"] = []): boolean {
    if (this.#calls.length >= this.maxKeys * (call.isBill ? 2 : 1)) {
      if (call.isBill) this.#giveUp(call, "too many reports wait");
      return false;
    }
    this.#calls.push({ call, parts });
    if (call.isBill) this.bills.add(call);
    this.http.wake();
    return true;
  }

  #giveUp(bill: Call, cause: unknown): void {
    this.lostBills++;
    logUnbilled(cause, bill);
  }

  /** How long the bucket's debt keeps it from being asked; undefined without a debt. */
  waitFor(bucket: Bucket): number | undefined {
    const debt = this.#debts.size ? this.#debts.get(keyOf(bucket)) : undefined;
    return debt && Math.max(0, debt.notBefore - this.http.now());
  }

  /** Report what is due, as far as the nodes accept it. One report is made at a time. */
  async pay(): Promise<void> {
    while (this.#sending) await this.#sending;
    this.#sending = this.#pay().finally(() => {
      this.#sending = undefined;
    });
    await this.#sending;
  }

  async #pay(): Promise<void> {
    for (let round = 0; round < ROUNDS && this.http.now() >= this.#closedUntil; round++) {
      const report = this.#calls.shift() ?? this.#batch();
      if (!report) return;
      this.#inFlight = sum(report);
      try {
        this.#reported(report, await this.http.execute(report.call, true, 0));
        this.bills.delete(report.call);
      } catch (error) {
        this.#failed(report, error);
        if (error instanceof APIConnectionError) return;
      } finally {
        this.#inFlight = 0;
      }
    }
  }

  /** Take out amounts for one batch. */
  #batch(): Report | undefined {
    const parts: Debt[] = [];
    for (const [key, debt] of this.#debts) {
      if (debt.notBefore > this.http.now()) continue;
      const tokens = Math.min(debt.tokens, debt.ask ?? debt.tokens, debt.limit?.capacity ?? debt.tokens);
      parts.push({ ...debt, tokens });
      debt.tokens -= tokens;
      debt.ask = undefined;
      if (!debt.tokens) this.#debts.delete(key);
      if (parts.length === MAX_CHECKS) break;
    }
    if (!parts.length) return undefined;
    const checks = parts.map(({ agent, tokens, limit }) => ({ agent, tokens, policy: renamed(limit, snake) }));
    return { call: { method: "POST", path: "/v1/consume", body: { checks }, key: newKey() }, parts };
  }

  #reported({ parts }: Report, { body }: Answer): void {
    const decisions = body?.results ?? [body];
    parts.forEach((part, index) => {
      const { allowed, remaining = 0, retry_after_ms: wait = 1000 } = decisions[index] ?? {};
      if (allowed !== false) return;
      const pause = remaining ? 0 : Math.min(wait, LONGEST_DEBT_PAUSE);
      this.#owed(part, part.tokens, this.http.now() + pause, remaining || undefined);
    });
  }

  #owed(bucket: Bucket, tokens: number, notBefore: number, ask?: number): void {
    if (!this.owe(bucket, tokens)) this.dropped += tokens;
    const debt = this.#debts.get(keyOf(bucket));
    if (debt) Object.assign(debt, { notBefore, ask });
  }

  #failed(report: Report, error: unknown): void {
    const { call, parts } = report;
    const status = error instanceof APIStatusError ? error.status : 0;
    if (!status || status >= 500 || status === 429) {
      // To count twice is safe for a limit; to refund twice is not.
      if (error instanceof APIConnectionError && error.maybeDone && call.path.endsWith("/refund")) return;
      // As the last one, a call that waits for another node blocks no other call.
      this.#calls.splice(isPostponed(error) ? Infinity : 0, 0, report);
      if (status) this.#closedUntil = this.http.now() + 1000;
      return;
    }
    this.bills.delete(call);
    if (call.isBill) this.#giveUp(call, error);
    if (call.afterRefusal) this.report(call.afterRefusal());
    // More than the capacity, for example: smaller amounts may pass.
    if (status === 400 && parts.length && sum(report) > parts.length) {
      for (const part of parts) this.#owed(part, part.tokens, 0, Math.ceil(part.tokens / 2));
    } else this.dropped += sum(report);
  }
}

const sum = ({ parts }: Report): number => parts.reduce((total, part) => total + part.tokens, 0);
