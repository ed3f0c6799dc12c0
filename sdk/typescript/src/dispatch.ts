/**
 * Frequent calls on Node.js. There, most of the cost of `fetch` lies in its streams and objects, so these calls go
 * directly to the dispatcher that `fetch` uses. Connections, proxies, certificates and tracing stay the same.
 * Whatever this file does not recognise goes through `fetch`, which only costs time.
 */
import type { Answer } from "./exchange.js";
import type { Timer } from "./timeout.js";

interface Dispatcher {
  dispatch(request: object, handler: object): void;
  readonly isMockActive?: boolean;
}

interface Platform {
  readonly [key: symbol]: Dispatcher | undefined;
  readonly process?: {
    readonly versions?: { readonly undici?: string };
    getBuiltinModule?(name: string): { hasSubscribers(channel: string): boolean };
  };
}

const platform = globalThis as unknown as Platform;

/** The version of the dispatcher's interface that the built-in `fetch` uses. undici's README documents both. */
let version: number | undefined;
let key: symbol;
let inspected: unknown;
let channels: { hasSubscribers(channel: string): boolean } | undefined;
/** The last dispatcher that has brought a response with `Date`, as real servers send. A wrapper hides `isMockActive`. */
let proven: Dispatcher | undefined;

/** The dispatcher of `fetch`. There is none on other platforms, or if a mock or a framework has replaced `fetch`. */
export function dispatcherOfFetch(): Dispatcher | undefined {
  if (fetch !== inspected) {
    inspected = fetch;
    const major = Number.parseInt(platform.process?.versions?.undici ?? "", 10);
    version = /internal\/deps\/undici/.test(String(fetch)) ? { 6: 1, 7: 1, 8: 2 }[major] : undefined;
    key = Symbol.for(`undici.globalDispatcher.${version}`);
  }
  const dispatcher = version ? platform[key] : undefined;
  return dispatcher?.isMockActive ? undefined : dispatcher;
}

/** Whether neither a tracer nor a mock expects a request for each call. */
export function isUnobserved(dispatcher: Dispatcher | undefined): boolean {
  if (!dispatcher || dispatcher !== proven) return false;
  channels ??= platform.process?.getBuiltinModule?.("node:diagnostics_channel");
  return channels?.hasSubscribers("undici:request:create") === false;
}

/** A body, as JSON if it has that type. */
export const parsed = (text: string, headers: Answer["headers"]): unknown =>
  text && /json/.test(headers.get("content-type") ?? "") ? JSON.parse(text) : text;

type Abort = (cause: Error) => void;

/** Send a request, and read its whole answer. */
export function dispatch(dispatcher: Dispatcher, request: object, timer: Timer): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const parts: Uint8Array[] = [];
    let status = 0;
    let headers: Answer["headers"];
    let late: Error | undefined;
    let abort: Abort | undefined;
    const stop = timer((error) => {
      late = error;
      abort?.(late);
      reject(late);
    });
    const onConnect = (cancel: Abort): void => {
      abort = cancel;
      if (late) cancel(late);
    };
    const onData = (part: Uint8Array): boolean => parts.push(part) > 0;
    const onError = (error: unknown): void => {
      stop();
      reject(error);
    };
    const onComplete = (): void => {
      stop();
      try {
        if (proven !== dispatcher && headers.get("date")) proven = dispatcher;
        resolve({ status, headers, body: parsed(textOf(parts), headers) });
      } catch (error) {
        reject(error);
      }
    };
    const onHeaders = (code: number, raw: Uint8Array[]): boolean => {
      status = code;
      headers = { get: (name) => fieldOf(raw, name) };
      return true;
    };
    if (version === 1) return dispatcher.dispatch(request, { onConnect, onHeaders, onData, onComplete, onError });
    dispatcher.dispatch(request, {
      onRequestStart: (controller: { abort: Abort }) => onConnect((cause) => controller.abort(cause)),
      onResponseStart(_: unknown, code: number, fields: Record<string, string | string[]>) {
        status = code;
        headers = { get: (name) => fields[name]?.toString() ?? null };
      },
      onResponseData: (_: unknown, part: Uint8Array) => onData(part),
      onResponseEnd: onComplete,
      onResponseError: (_: unknown, error: Error) => onError(error),
    });
  });
}

/** Names and values take turns in `raw`. The values of a repeated name form a list. */
function fieldOf(raw: Uint8Array[], name: string): string | null {
  let value: string | null = null;
  for (let at = 0; at < raw.length; at += 2) {
    // Calling `toString` costs less than a conversion in a template.
    const isName = raw[at]?.length === name.length && raw[at]?.toString().toLowerCase() === name;
    if (isName) value = (value === null ? "" : `${value},`) + raw[at + 1]?.toString();
  }
  return value;
}

/** The parts are buffers of Node.js, whose text is their content as UTF-8. `fetch` drops a byte-order mark, too. */
function textOf(parts: Uint8Array[]): string {
  const { Buffer } = globalThis as unknown as { Buffer: { concat(parts: Uint8Array[]): Uint8Array } };
  return (parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts)).toString().replace(/^\ufeff/, "");
}
