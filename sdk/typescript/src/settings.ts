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

/** Under Deno, a program may be allowed to read only the variables that it sets. */
function optionalEnv(name: string): string {
  try {
    return plain(env(name) ?? "");
  } catch {
    return "";
  }
}

/** The URLs in a variable. As for the commands, the scheme is optional, and the word `run` names no node. */
function addresses(text: string): string[] {
  const parts = text === "run" ? [] : text.split(",").map(plain).filter(Boolean);
  return parts.map((address) => (address.includes("://") ? address : `http://${address}`).replace(/\/+$/, ""));
}

/** The URLs in `CLAWD_ADDR`. A client that ignored `OPENCLAW_URL` would bill another cluster, or none. */
function urlsOfEnvironment(): string {
  const [found, former] = [addresses(plain(env("CLAWD_ADDR") ?? "")), addresses(optionalEnv("OPENCLAW_URL"))];
  if (former.length && `${former.sort()}` !== `${[...found].sort()}`) {
    throw new ConfigurationError("OPENCLAW_URL is not read: put the address into CLAWD_ADDR, and unset OPENCLAW_URL");
  }
  return found.join(",");
}

/** The API key as it can be sent. Errors do not show it. */
export function secret(options: ClientOptions): string | undefined {
  const key = plain(options.apiKey ?? (optionalEnv("OPENCLAW_API_KEY") || optionalEnv("CLAWD_API_KEY")));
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
  const text = given ?? (urlsOfEnvironment() || DEFAULT_URL);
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
