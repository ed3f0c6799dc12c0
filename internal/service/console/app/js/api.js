// Requests to the node that served the page, with the key of this browser tab.

const place = 'clawd-key';

export const key = {
  get() { try { return sessionStorage.getItem(place) || ''; } catch { return ''; } },
  set(value) { try { value ? sessionStorage.setItem(place, value) : sessionStorage.removeItem(place); } catch { /* then it lasts as long as nothing is asked */ } },
};

// ApiError is a response with an error status, or no response (status 0).
export class ApiError extends Error {
  constructor(status, problem, headers) {
    super(problem.detail || problem.title || 'The node did not respond.');
    this.status = status;
    this.title = problem.title || '';
    this.field = problem.field || '';
    this.requestId = problem.request_id || headers?.get('X-Request-Id') || '';
    this.retryAfter = Number(headers?.get('Retry-After')) || 0;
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
  if (k) h.Authorization = `Bearer ${k}`;
  return h;
}

export async function failure(response) {
  let problem = {};
  try { problem = await response.json(); } catch { problem = { title: response.statusText }; }
  if (response.status === 401) for (const f of listeners) f();
  return new ApiError(response.status, problem, response.headers);
}

let confirmLoss = async () => false;

// onTakenCredit sets the function that asks the user whether a change may take credit that customers have bought.
export function onTakenCredit(f) { confirmLoss = f; }

// call sends one request and returns the JSON (or bytes) of the response, its headers and status.
export async function call(method, path, { body, headers: more, signal, raw } = {}) {
  const h = headers(more);
  if (method !== 'GET') h.Prefer = 'effects=none'; // a dialog asks for the effects before the change
  if (body !== undefined && !h['Content-Type']) {
    h['Content-Type'] = 'application/json';
    body = JSON.stringify(body);
  }
  let response;
  try {
    response = await fetch(path, { method, headers: h, body, signal, cache: 'no-store', credentials: 'omit' });
  } catch (err) {
    if (err.name === 'AbortError') throw err;
    throw new ApiError(0, { detail: 'The node is not reachable.' });
  }
  if (!response.ok) {
    const error = await failure(response);
    if (error.problem.code !== 'takes_credit') throw error;
    if (!await confirmLoss(error)) throw new ApiError(error.status, { detail: 'Nothing was changed, so the customers keep their credit.' });
    return call(method, path, { body, headers: { ...h, 'Clawd-Confirm': 'credit' }, signal, raw });
  }
  let data = null;
  if (response.status !== 204) data = raw ? new Uint8Array(await response.arrayBuffer()) : await response.json().catch(() => null);
  return { data, status: response.status, headers: response.headers, etag: response.headers.get('ETag') };
}

/** @type {(path: string, options?: object) => Promise<any>} */
export const get = async (path, options) => (await call('GET', path, options)).data;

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
