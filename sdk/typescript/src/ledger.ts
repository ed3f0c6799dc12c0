import { APIConnectionError, APIStatusError } from "./errors.js";
import { type Answer, type Call, type Http, isPostponed, newKey } from "./http.js";
import type { Limit } from "./types.js";
import { bodyOf } from "./wire.js";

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

/** When the first and the last of some calls happened, by the client's clock. */
interface Period {
  first: number;
  last: number;
}

interface Debt extends Bucket, Period {
  tokens: number;
  calls: number;
  /** A node has denied or refused the debt, as 0.10.0 does, so each part must fit into the bucket. */
  inParts?: boolean;
  /** The bucket was empty: not before this instant. */
  notBefore: number;
  /** What the bucket had left when it denied the whole amount. */
  ask?: number | undefined;
}

interface Report {
  readonly call: Call;
  readonly parts: readonly (Bucket & { readonly tokens: number })[];
  /** One for each part, or one for a call without parts. */
  readonly periods: readonly Period[];
}

const BATCH_PATH = "/v1/consume";

/** The call that reports checks which have happened. */
export const reportOf = (...checks: object[]): Call => ({
  method: "POST",
  path: BATCH_PATH,
  body: { checks },
  key: newKey(),
});

/** The call for an attempt that begins now. It tells a node how old the usage is, where a node reads that. */
function attemptOf({ call, periods }: Report, now: number): Call {
  if (call.path !== BATCH_PATH && call.path !== "/v1/usage") return call;
  const since = (instant: number): number => Math.max(0, Math.floor(now - instant));
  const ages = periods.map(({ first, last }) => `${since(first)}-${since(last)}`);
  return { ...call, headers: { "clawd-usage-age": ages.join() } };
}

const MAX_CHECKS = 256;
/** The most requests that one check may state. */
const MAX_REQUESTS = 1_000_000;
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

  /** When there is something to report; Infinity if there is nothing. */
  get nextDue(): number {
    if (this.#calls.length) return this.#closedUntil;
    return Math.max(Math.min(...[...this.#debts.values()].map((debt) => debt.notBefore)), this.#closedUntil);
  }

  /** Note consumption. False if there is no room, so that it must not be granted. */
  owe({ agent, limit }: Bucket, tokens: number, calls = 0, { first, last } = this.#present()): boolean {
    const key = keyOf({ agent, limit });
    if (!this.#debts.has(key) && this.#debts.size >= this.maxKeys) return false;
    const debt = this.#debts.get(key) ?? { agent, limit, tokens: 0, calls: 0, notBefore: 0, first, last };
    debt.tokens += tokens;
    debt.calls += calls;
    debt.first = Math.min(debt.first, first);
    debt.last = Math.max(debt.last, last);
    this.#debts.set(key, debt);
    this.http.wake();
    return true;
  }

  #present(): Period {
    const now = this.http.now();
    return { first: now, last: now };
  }

  /** Repeat a call until it is answered. `parts` are the tokens that it consumes. */
  report(call: Call, parts: Report["parts"] = []): boolean {
    if (this.#calls.length >= this.maxKeys * (call.isBill ? 2 : 1)) {
      if (call.isBill) this.#giveUp(call, "too many reports wait");
      return false;
    }
    this.#calls.push({ call, parts, periods: [this.#present()] });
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
        this.#reported(report, await this.http.execute(attemptOf(report, this.http.now()), true, 0));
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
      const most = debt.inParts ? Math.min(debt.ask ?? Infinity, debt.limit?.capacity ?? Infinity) : Infinity;
      const tokens = Math.min(debt.tokens, most);
      parts.push({ ...debt, tokens });
      debt.tokens -= tokens;
      debt.calls = 0;
      debt.ask = undefined;
      if (!debt.tokens) this.#debts.delete(key);
      if (parts.length === MAX_CHECKS) break;
    }
    if (!parts.length) return undefined;
    const checks = parts.map(({ agent, tokens, limit, calls }) => ({
      agent,
      ...bodyOf(tokens, limit, calls > 1 ? { requests: Math.min(calls, MAX_REQUESTS) } : {}),
    }));
    return { call: reportOf(...checks), parts, periods: parts };
  }

  #reported({ parts, periods }: Report, { body }: Answer): void {
    const decisions = body?.results ?? [body];
    parts.forEach((part, index) => {
      const { allowed, remaining = 0, retry_after_ms: wait = 1000 } = decisions[index] ?? {};
      if (allowed !== false) return;
      const pause = remaining ? 0 : Math.min(wait, LONGEST_DEBT_PAUSE);
      this.#owed(part, periods[index], this.http.now() + pause, remaining || undefined);
    });
  }

  #owed(part: Report["parts"][number], period: Period | undefined, notBefore: number, ask?: number): void {
    this.owe(part, part.tokens, 0, period);
    const debt = this.#debts.get(keyOf(part));
    if (debt) Object.assign(debt, { notBefore, ask, inParts: true });
  }

  #failed(report: Report, error: unknown): void {
    const { call, parts, periods } = report;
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
      for (const [index, part] of parts.entries()) this.#owed(part, periods[index], 0, Math.ceil(part.tokens / 2));
    }
  }
}

const sum = ({ parts }: Report): number => parts.reduce((total, part) => total + part.tokens, 0);
