// Requests to the node that served the page, with the key of this browser tab.

const place = 'clawd-key';

export const key = {
  get() { try { return sessionStorage.getItem(place) || ''; } catch { return ''; } },
  set(value) { try { value ? sessionStorage.setItem(place, value) : sessionStorage.removeItem(place); } catch { /* then it lasts as long as nothing is asked */ } },
};

// ApiError is a response with an error status, or no response (status 0).
export class ApiError extends Error {
  constructor(status, problem, headers) {
    super(problem.detail?.replace(/^members\[0\] /, '') || problem.title || 'The node did not respond.');
    this.status = status;
    this.field = problem.field || '';
    this.requestId = problem.request_id || headers?.get('X-Request-Id') || '';
    this.problem = problem;
  }

  get unreachable() { return this.status === 0; }
}

const listeners = new Set();

// onUnauthorised calls f when the node responds with 401.
export function onUnauthorised(f) { listeners.add(f); }

export function headers(more) {
  const h = { ...more };
  const k = key.get();
  if (k) h.Authorization = `Bearer ${k.replace(/[^ -~]/g, '?')}`; // fetch would fail on other characters, as if the node were down.
  return h;
}

export async function failure(response) {
  let problem = {};
  try { problem = await response.json(); } catch { problem = { title: response.statusText }; }
  if (response.status === 401) for (const f of listeners) f();
  return new ApiError(response.status, problem, response.headers);
}

// A write that has no answer after this many ms has an unknown outcome.
const writeTimeout = 120000;

// A counter can have more digits than a number of JavaScript, so it stays a text.
export const parse = (text) => JSON.parse(text.replace(/([{,]"counter":)(-?\d+)/g, '$1"$2"') || 'null');

// request sends one request and returns the JSON (or bytes) of the response, and its headers.
async function request(method, path, { body, headers: more, signal, raw } = {}) {
  const h = headers(more);
  if (body !== undefined && !h['Content-Type']) {
    h['Content-Type'] = 'application/json';
    body = JSON.stringify(body);
  }
  try {
    const response = await fetch(path, { method, headers: h, body, signal, cache: 'no-store', credentials: 'omit' });
    if (!response.ok) throw await failure(response);
    const bytes = new Uint8Array(await response.arrayBuffer());
    return { data: raw ? bytes : parse(new TextDecoder().decode(bytes)), headers: response.headers, etag: response.headers.get('ETag') };
  } catch (err) {
    throw err instanceof ApiError || err.name === 'AbortError' ? err : new ApiError(0, { detail: 'The node has not answered.' });
  }
}

// call sends a request that writes. Only submit.js may use it.
export const call = (method, path, options) => request(method, path, { ...options, signal: AbortSignal.timeout(writeTimeout) });

export const read = (path, options) => request('GET', path, options);

/** @type {(path: string, options?: object) => Promise<any>} */
export const get = async (path, options) => (await read(path, options)).data;

// dryRun and effectsOf ask what a request, or a body for POST /v1/changes, would do.
export const dryRun = async (method, path, options) => (await request(method, `${path}?dry_run=true`, options)).data;
export const effectsOf = async (body, signal) => (await request('POST', '/v1/effects', { body, signal })).data.effects;

// find returns the item of a listing whose field is name, or undefined.
export const find = async (base, list, field, name) => (await get(base + query({ prefix: name, limit: 1 })))[list].find((item) => item[field] === name);

// path escapes names as path segments.
export const path = (strings, ...names) => String.raw({ raw: strings }, ...names.map(encodeURIComponent));

// query encodes all defined values.
export function query(values) {
  const q = new URLSearchParams();
  for (const [k, v] of Object.entries(values)) if (v !== undefined && v !== null && v !== '') q.set(k, v);
  const text = q.toString();
  return text ? `?${text}` : '';
}

// all returns a list from all pages of a listing.
export async function all(base, list, signal, values) {
  const items = [];
  let page = {};
  do {
    page = await get(base + query({ ...values, limit: 1000, after: page.next }), { signal });
    items.push(...page[list]);
  } while (page.next);
  return items;
}
