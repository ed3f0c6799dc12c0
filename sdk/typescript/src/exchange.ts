// A call of the REST API, and its answer.

/** One call of the REST API. However often it is sent, it keeps its idempotency key. */
export interface Call {
  readonly method: string;
  readonly path: string;
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>> | undefined;
  readonly body?: unknown;
  /** Closing the client waits for the answer, and the call counts as unbilled until a node accepts it. */
  readonly isBill?: boolean;
  /** The call that ends the hold if a node refuses this settlement. */
  readonly afterRefusal?: () => Call;
  /** The call may bypass `fetch` on Node.js. */
  readonly frequent?: boolean;
  /** The agent of a reservation or of a final settlement that may share a request with others. */
  readonly sharedFor?: string | undefined;
  readonly headers?: Readonly<Record<string, string | undefined>> | undefined;
  /** Doing it twice is the same as doing it once. */
  readonly repeatable?: boolean;
  readonly key?: string | undefined;
  /** How long the call may wait for tokens on a node. Its answer may take so much longer. */
  waitMs?: number | undefined;
  /** Ends the call, which then throws the reason. */
  readonly signal?: AbortSignal | null | undefined;
  /** Whether the call waits for a node that restarts, because its caller cannot decide without one. */
  readonly needsNode?: () => boolean;
  /** Set once an attempt has ended without a node's answer, although it may have taken effect. */
  isInDoubt?: boolean;
  /** Sends the request and reads its answer, if they are not plain JSON. */
  readonly exchange?: (send: Send, init: RequestInit) => Promise<Answer>;
}

/** Sends a request to the node that was chosen. */
export type Send = (init: RequestInit) => Promise<Response>;

export interface Answer {
  readonly status: number;
  readonly headers: Pick<Headers, "get">;
  // biome-ignore lint/suspicious/noExplicitAny: the contract describes the body; each caller reads what it needs
  readonly body: any;
}
