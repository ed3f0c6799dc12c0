// The key of the user and its permissions.
import { store } from './dom.js';
import { get, key, onUnauthorised } from './api.js';

// state: loading, ready, locked (a key is required) or lost (the node is not reachable).
export const session = store({ state: 'loading', who: null, error: null });

export async function signIn(secret) {
  if (secret !== undefined) key.set(secret.trim());
  session.set((s) => ({ ...s, state: s.who ? s.state : 'loading', error: null }));
  try {
    const who = await get('/v1/whoami');
    session.set((s) => ({ ...s, state: 'ready', who, error: null }));
  } catch (error) {
    session.set((s) => ({ ...s, state: error.status === 401 ? 'locked' : 'lost', who: error.status === 401 ? null : s.who, error }));
  }
}

export function signOut() {
  key.set('');
  session.set({ state: 'loading', who: null, error: null });
  return signIn();
}

// can reports whether the user has a permission.
export const can = (right) => session.get().who?.rights.includes(right) ?? false;

// isLead reports whether the user has the key of a team's lead.
export const isLead = () => Boolean(session.get().who?.lead);

// mayRefund reports whether the user may give tokens back, which the key of an agent may not.
export const mayRefund = () => can('consume') && session.get().who?.role !== 'agent';

// scoped reports whether a key reaches only a part of its tenant.
export const scoped = (key) => Boolean(key?.agents || key?.kv_prefix);

let asking = false;
onUnauthorised(() => {
  if (asking || session.get().state === 'locked') return;
  asking = true;
  // Check whether the key itself is invalid, or only this request.
  signIn().finally(() => { asking = false; });
});
