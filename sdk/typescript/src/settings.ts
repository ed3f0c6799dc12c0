import { ConfigurationError } from "./errors.js";
import type { OnUnavailable } from "./types.js";

export interface ClientOptions {
  /** One address, or several in order of preference. `CLAWD_ADDR`; default `http://127.0.0.1:8080`. */
  readonly baseUrl?: string | readonly string[] | undefined;
  /** `CLAWD_API_KEY`. */
  readonly apiKey?: string | undefined;
  /** For one attempt. Default: 2000. */
  readonly timeoutMs?: number | undefined;
  /** Further rounds over all nodes. Default: 2. */
  readonly maxRetries?: number | undefined;
  /** What buckets do while no node can be reached. Default: `local`. */
  readonly onUnavailable?: OnUnavailable | undefined;
  /** Share of a limit that this process may use in an outage. `auto`: one part for each node. Default: 0.5. */
  readonly localShare?: number | "auto" | undefined;
  /** With `local`: calls that this process grants to each agent whose limits it does not know. Default: 0. */
  readonly unknownCallsPerMinute?: number | undefined;
  /** Largest number of buckets that are kept for outages. Default: 10,000. */
  readonly maxLocalKeys?: number | undefined;
  /** Calls of `consume` count once even if an answer is lost and they are repeated. */
  readonly exactlyOnce?: boolean | undefined;
  /** How long `close`, or the end of `await using`, waits for unreachable nodes. Default: 30,000. */
  readonly closeWaitMs?: number | undefined;
  readonly fetch?: typeof fetch | undefined;
  /** Keeps a Worker alive for work that goes on after its response: `(p) => ctx.waitUntil(p)`. */
  readonly waitUntil?: ((work: Promise<unknown>) => void) | undefined;
  /** Milliseconds of a clock that never steps back. */
  readonly clock?: (() => number) | undefined;
}

const DEFAULT_URL = "http://127.0.0.1:8080";

/** A setting from the environment, where there is one. */
function env(name: string): string | undefined {
  return (globalThis as { process?: { env?: Record<string, string | undefined> } }).process?.env?.[name];
}

/** Text without what files and shells leave around it: white space, a byte-order mark, quotes. */
export function plain(text: string): string {
  const trim = (part: string): string => part.replace(/^[\s\0]+|[\s\0]+$/g, "");
  const trimmed = trim(text);
  const quoted = /^(["'])(.*)\1$/s.exec(trimmed);
  return quoted ? trim(quoted[2] as string) : trimmed;
}

/** A variable that the commands read, too. Under Deno, a program may be allowed to read only the older names. */
function sharedEnv(name: string): string {
  try {
    return plain(env(name) ?? "");
  } catch {
    return "";
  }
}

/** The URLs in `CLAWD_ADDR`. As for the commands, the scheme is optional, and the word `run` names no node. */
function sharedUrls(): string[] {
  const text = sharedEnv("CLAWD_ADDR");
  const addresses = text === "run" ? [] : text.split(",").map(plain).filter(Boolean);
  return addresses.map((address) => (address.includes("://") ? address : `http://${address}`).replace(/\/+$/, ""));
}

/** The API key of a client that was given none. */
function keyOfEnvironment(baseUrl: ClientOptions["baseUrl"]): string {
  const older = plain(env("OPENCLAW_API_KEY") ?? "");
  if (older) return older;
  // OPENCLAW_URL can lead the client to other nodes than those for which the key was set.
  const shared = baseUrl === undefined ? sharedUrls() : [];
  const isForOthers = shared.length > 0 && !urls(undefined).some((url) => shared.includes(url));
  return isForOthers ? "" : sharedEnv("CLAWD_API_KEY");
}

/** The API key as it can be sent. Errors do not show it. */
export function secret(options: ClientOptions): string | undefined {
  const key = plain(options.apiKey ?? keyOfEnvironment(options.baseUrl));
  if (/[^!-~]/.test(key)) {
    throw new ConfigurationError("apiKey contains spaces, line breaks or other characters that no key has");
  }
  return key || undefined;
}

/** `URL.canParse`, which Fastly does not have. */
function parses(url: string): boolean {
  try {
    return Boolean(new URL(url));
  } catch {
    return false;
  }
}

/** All base URLs, without a slash at the end. */
export function urls(given: string | readonly string[] | undefined): string[] {
  const text = given ?? (plain(env("OPENCLAW_URL") ?? "") || sharedUrls().join(",") || DEFAULT_URL);
  const parts = (typeof text === "string" ? plain(text).split(",") : text).map(plain).filter(Boolean);
  const found = new Set(parts.map((part) => part.replace(/\/+$/, "")));
  if (!found.size) throw new ConfigurationError("baseUrl names no node");
  for (const url of found) {
    if (!/^https?:\/\/[^/]/.test(url) || !parses(url)) {
      throw new ConfigurationError(`"${shown(url)}" is not an http or https URL`);
    }
    if (shown(url) !== url) throw new ConfigurationError(`"${shown(url)}" has a user or password: use apiKey`);
  }
  return [...found];
}

/** A URL for messages: without user and password. */
export function shown(url: string): string {
  return url.replace(/(?<=\/\/)[^/@]*@/, "");
}
