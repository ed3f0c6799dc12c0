/**
 * Frequent calls on Node.js. There, most of the cost of `fetch` lies in its streams and objects, so these calls go
 * directly to the dispatcher that `fetch` uses. Connections, proxies, certificates and tracing stay the same.
 */
import type { Answer } from "./http.js";

/** undici's README documents this symbol, and that its dispatcher takes the handlers below. */
const DISPATCHER = Symbol.for("undici.globalDispatcher.1");

interface Dispatcher {
  dispatch(request: object, handler: object): void;
}

let original: unknown;

/** The dispatcher of `fetch`. There is none on other platforms, or if a mock or a framework has replaced `fetch`. */
export function dispatcherOfFetch(): Dispatcher | undefined {
  const dispatcher = (globalThis as Record<symbol, Dispatcher | undefined>)[DISPATCHER];
  // If a later Node.js is not recognised, it only loses speed.
  if (dispatcher && fetch !== original && /internal\/deps\/undici/.test(String(fetch))) original = fetch;
  return dispatcher && fetch === original ? dispatcher : undefined;
}

/** A body, as JSON if it has that type. */
export const parsed = (text: string, headers: Answer["headers"]): unknown =>
  text && /json/.test(headers.get("content-type") ?? "") ? JSON.parse(text) : text;

/** Send a request, and read its whole answer. */
export function dispatch(dispatcher: Dispatcher, request: object, timeoutMs: number): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const parts: Uint8Array[] = [];
    let status = 0;
    let fields: Uint8Array[] = [];
    let late: Error | undefined;
    let abort: ((cause: Error) => void) | undefined;
    const timer = setTimeout(() => {
      late = new DOMException("The operation was aborted due to timeout", "TimeoutError");
      abort?.(late);
      reject(late);
    }, timeoutMs);
    const get = (name: string): string | null => {
      const isName = (field: Uint8Array): boolean => field.length === name.length && `${field}`.toLowerCase() === name;
      const at = fields.findIndex((field, index) => index % 2 === 0 && isName(field));
      return at < 0 ? null : `${fields[at + 1]}`;
    };
    dispatcher.dispatch(request, {
      onConnect(cancel: (cause: Error) => void) {
        abort = cancel;
        if (late) cancel(late);
      },
      onHeaders(code: number, raw: Uint8Array[]) {
        status = code;
        fields = raw;
        return true;
      },
      onData: (part: Uint8Array) => parts.push(part) > 0,
      onComplete() {
        clearTimeout(timer);
        try {
          const headers = { get };
          resolve({ status, headers, body: parsed(textOf(parts), headers) });
        } catch (error) {
          reject(error);
        }
      },
      onError(error: Error) {
        clearTimeout(timer);
        reject(error);
      },
    });
  });
}

/** The parts are buffers of Node.js, whose text is their content as UTF-8. */
function textOf(parts: Uint8Array[]): string {
  const { Buffer } = globalThis as unknown as { Buffer: { concat(parts: Uint8Array[]): unknown } };
  return String(parts.length === 1 ? parts[0] : Buffer.concat(parts));
}
