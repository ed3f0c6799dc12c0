const MAX_NAME_BYTES = 128;
/** What no name may contain: a control character, half a character, or an API key. */
const FORBIDDEN = /\p{Cc}|\p{Cs}|ock_[0-9a-f]{16}_/u;

/** A valid name of an agent for any key. An invalid key keeps its beginning, so that patterns still match. */
export async function fitName(key: string): Promise<string> {
  const bytes = new TextEncoder().encode(key);
  if (bytes.length <= MAX_NAME_BYTES && !FORBIDDEN.test(key) && !/^\.{0,2}$/.test(key)) return key;
  const beginning = /^[ -~]{0,90}/.exec(key.split(FORBIDDEN)[0] ?? "")?.[0];
  return `${beginning}~${await hashOf(bytes, 16)}`;
}

async function hashOf(bytes: Uint8Array<ArrayBuffer>, length: number): Promise<string> {
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes), 0, length);
  return Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Nodes forget an idle bucket if the name of its limit or of its agent begins with this. */
const FORGET_IDLE = "forget-idle:";

/** What tells the limiters of a web framework apart. A number that a function computes for each request is `any`. */
export interface LimiterTerms {
  readonly capacity: number | "any";
  readonly refillRate?: number | undefined;
  readonly intervalSeconds: number | "any";
  readonly prefix: string;
  readonly route?: string | undefined;
}

/**
 * The name of a limiter's limit, such as `forget-idle:100/60s http: GET /search`. It is the same in every process and
 * language. It has at most 39 bytes, because a node shows a longer name in another form.
 */
export async function limitName({
  capacity,
  refillRate,
  intervalSeconds,
  prefix,
  route,
}: LimiterTerms): Promise<string> {
  const amount = refillRate && refillRate !== capacity ? `${capacity}+${refillRate}` : capacity;
  const window = intervalSeconds === "any" ? "any" : `${intervalSeconds}s`;
  const mark = prefix.startsWith(FORGET_IDLE) ? "" : FORGET_IDLE;
  const name = [`${mark}${amount}/${window}`, prefix, route].filter(Boolean).join(" ");
  if (/^[ -~]{0,39}$/.test(name)) return name;
  return `${/^[ -~]{0,26}/.exec(name)?.[0]}~${await hashOf(new TextEncoder().encode(name), 6)}`;
}
