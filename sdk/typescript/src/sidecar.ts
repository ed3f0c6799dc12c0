// Sends model calls through the sidecar, each with the labels of its block.
import { ConfigurationError } from "./errors.js";
import { currentLabels } from "./labels.js";

export { currentLabels, type Labels, metered } from "./labels.js";

/** The sidecar's upstream for the address that each provider's client calls by default. */
const UPSTREAMS: Readonly<Record<string, string>> = {
  "https://api.openai.com": "openai",
  "https://api.anthropic.com": "anthropic",
  "https://generativelanguage.googleapis.com": "gemini",
};

export interface SidecarFetchOptions {
  /** Makes the requests. Default: the global `fetch`. */
  readonly fetch?: typeof fetch;
}

/**
 * A `fetch` for the client of a model, as in `createOpenAI({ fetch })`. It sends the calls for OpenAI, Anthropic and
 * Gemini to the sidecar at `url`, with the labels of the `metered` block. For any other provider, also give the client a
 * base URL at the sidecar. A request for any other address would escape the budget, so it gets status 400.
 */
export function sidecarFetch(url: string, options: SidecarFetchOptions = {}): typeof fetch {
  if (!/^https?:\/\/[^?#]+$/i.test(url)) {
    throw new ConfigurationError(`the sidecar's URL must look like http://127.0.0.1:8088, not "${url}"`);
  }
  const root = new URL(url).href.replace(/\/+$/, "");
  const send = options.fetch ?? ((input, init) => fetch(input, init));
  return async (input, init) => {
    const request = typeof input === "object" && "url" in input ? input : undefined;
    const asked = new URL(request?.url ?? String(input));
    const target = atSidecar(root, asked);
    if (!target) return refusal(root, asked);
    const headers = withLabels(new Headers(init?.headers ?? request?.headers));
    return send(request ? new Request(target, request) : target, { ...init, headers });
  };
}

function atSidecar(root: string, { href, origin, pathname, search }: URL): string | undefined {
  if (href.startsWith(`${root}/`)) return href;
  const upstream = UPSTREAMS[origin];
  return upstream && `${root}/${upstream}${pathname}${search}`;
}

/** A header that the program has set itself takes precedence. */
function withLabels(headers: Headers): Headers {
  for (const [name, value] of Object.entries(currentLabels())) {
    const header = `x-clawd-${name}`;
    // Each character of a header is one byte, and the sidecar reads those bytes as UTF-8.
    if (!headers.has(header)) headers.set(header, String.fromCharCode(...new TextEncoder().encode(value)));
  }
  return headers;
}

/** The clients would report a thrown error as a lost connection, and try again. */
function refusal(root: string, { origin }: URL): Response {
  const message = `a call to ${origin} would bypass the sidecar: set the base URL of its client to ${root}/UPSTREAM`;
  const error = { type: "invalid_request_error", code: 400, status: "INVALID_ARGUMENT", message };
  return Response.json({ type: "error", error }, { status: 400 });
}
