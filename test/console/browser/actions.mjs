// Every action of the console gets a double click, a lost answer, and a simultaneous change by another user.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { api, ask, go, signedIn } from './admin.mjs';
import { picture, run, step } from './browser.mjs';

const page = await signedIn();
page.expected = [/status of 4(04|09|12|22)|ERR_FAILED/, /400.*lineup/];
const dialog = page.getByRole('dialog');
const press = async (...names) => { for (const name of names) await page.getByRole('button', { name, exact: true }).last().click(); };
const fill = (label, text) => dialog.getByLabel(label, { exact: true }).fill(text);
const exists = async (path) => (await ask(`GET ${path}`)).ok;
const textOf = async (path) => { const answer = await ask(`GET ${path}`); return answer.ok && answer.text(); };
const rate = (capacity) => ({ capacity, refill_rate: capacity, interval_seconds: 86400 });
const agent = (n) => api(`GET /v1/agents/${n}`);
const consume = (n, tokens) => api(`POST /v1/agents/${n}/consume`, { tokens });
const assign = (n, limits) => api(`PUT /v1/agents/${n}/policy`, { policy: 'plan', limits });
const putPolicy = (n, capacity) => api(`PUT /v1/policies/${n}`, rate(capacity));
const topUp = (n, id, amount) => api('POST /v1/budgets/top-ups', { owner: n, id: `${n}-${id}`, amount });
const credit = async (n) => Number((await api(`GET /v1/budgets?agent=${n}`)).budgets[0].left);
const keysOf = async (n) => (await api('GET /v1/keys?limit=1000')).keys.filter((k) => k.name === n || k.agents?.includes(n));
const liveKeys = async (n) => (await keysOf(n)).filter((k) => k.state === 'live').length;
const newKey = (n) => api('POST /v1/keys', { role: 'consumer', name: n });
const revoke = async (n) => api(`DELETE /v1/keys/${(await keysOf(n))[0].id}`);
const setQuota = (n, agents) => api(`PUT /v1/tenants/${n}`, { quota: { agents } });
const quota = async (n) => (await api(`GET /v1/tenants?prefix=${n}`)).tenants[0]?.quota.agents;
const team = (n) => api(`GET /v1/teams/${n}`);
const putTeam = (n, settings = {}) => api(`PUT /v1/teams/${n}`, settings);
const join = (n, to = n, settings = {}) => api(`PUT /v1/teams/${to}/members/${n}-m`, settings);
const withMember = async (n) => { await putTeam(n); await join(n, n, { new_key: true }); };
const parentOf = async (n) => await exists(`/v1/policies/${n}-m`) && (await api(`GET /v1/policies/${n}-m`)).parent.replace(n, 'own');
const price = { currency: 'USD', input_per_million: '1', output_per_million: '10', effective_from: '2020-01-01T00:00:00Z' };
const count = (n, by) => api(`POST /v1/kv/${n}/increment`, { by });
const counter = async (n) => (await api(`GET /v1/kv/${n}`)).value;
const holds = async (n) => (await api(`GET /v1/agents/${n}/reservations`)).holds;
const withCredit = (n) => api(`PUT /v1/policies/${n}`, { on_expiry: 'estimate', limits: [{ name: 'credit', capacity: 100, prepaid: true }] });
const expired = async (n) => (await api(`GET /v1/budgets/balance?owner=${n}`)).entries.find((e) => e.kind === 'expired_reservation');
const voidEvent = (n) => api('POST /v1/usage/corrections', { event_id: n, reason: 'other', void: true });

const onAgent = { at: (n) => `agents/${n}` };
const onTeam = { at: (n) => `teams/${n}` };
const onKey = { at: (n) => `store?prefix=${n}&key=${n}` };
const onAPIKey = { at: (n) => `access?search=${n}`, prepare: newKey, state: liveKeys, rival: revoke };
const changed = 'Changed by another user';
const removed = 'Removed by another user';
const refused = 'The node rejected the change';

// Each action has a name n for its objects. prepare creates them, and open fills the form on the page at. The action turns state into
// once. rival is another user's change while the form is open. After it, the form says what both[0] has, or succeeds if that is null,
// and the state is both[1]. asks is set if the form asks a question before it writes.
const actions = {
  refund: {
    ...onAgent, prepare: (n) => consume(n, 50), open: async () => { await press('Refund'); await fill('Tokens', '5'); },
    state: async (n) => (await agent(n)).refunded, once: 5, rival: (n) => api(`POST /v1/agents/${n}/refund`, { tokens: 2 }), both: [null, 7],
  },
  stop: {
    ...onAgent, open: () => press('Stop'), state: async (n) => Boolean((await agent(n)).stopped), once: true,
    rival: (n) => api(`POST /v1/agents/${n}/stop`), both: [null, true],
  },
  resume: {
    ...onAgent, prepare: (n) => api(`POST /v1/agents/${n}/stop`), open: () => press('Resume'), state: async (n) => Boolean((await agent(n)).stopped), once: false,
    rival: (n) => api(`POST /v1/agents/${n}/resume`), both: [refused, false],
  },
  reset: {
    ...onAgent, prepare: async (n) => { await assign(n); await consume(n, 5); }, open: () => press('Reset'), state: async (n) => (await agent(n)).level, once: 10,
    rival: (n) => consume(n, 2), both: [null, 10],
  },
  'delete-agent': {
    ...onAgent, prepare: (n) => consume(n, 5), open: () => press('Delete'), state: async (n) => (await agent(n)).consumed, once: 0,
    rival: (n) => api(`DELETE /v1/agents/${n}`), both: [null, 0],
  },
  assign: {
    ...onAgent, prepare: assign, open: async () => { await press('Assign policy'); await fill('Own amount of capacity', '25'); },
    state: async (n) => (await agent(n)).limit, once: 25, rival: (n) => assign(n, { capacity: 7 }), both: ['Own amount of capacity: 25 instead of 7.', 7],
  },
  'give-more': {
    ...onAgent, prepare: assign, open: async () => { await press('Give more'); await fill('Tokens per day', '25'); },
    state: async (n) => (await agent(n)).limit, once: 25, rival: (n) => assign(n, { capacity: 7 }), both: ['25 tokens per day instead of 7 tokens per day', 7],
  },
  'follow-plan': {
    ...onAgent, prepare: (n) => assign(n, { capacity: 25 }), open: () => press('Remove own amounts'),
    state: async (n) => (await agent(n)).limit, once: 10, rival: (n) => assign(n, { capacity: 7 }), both: [changed, 7],
  },
  'remove-own-policy': {
    ...onAgent, prepare: (n) => putPolicy(n, 25), open: () => press('Remove own amounts'),
    state: (n) => exists(`/v1/policies/${n}`), once: false, rival: (n) => putPolicy(n, 7), both: [changed, true],
  },
  'cancel-reservation': {
    ...onAgent, prepare: (n) => api(`POST /v1/agents/${n}/reservations`, { tokens: 5, ttl_seconds: 600 }),
    open: () => page.getByRole('button', { name: /^Cancel reservation/ }).click(), state: async (n) => (await agent(n)).refunded, once: 5,
    rival: async (n) => api(`DELETE /v1/reservations/${(await holds(n))[0].id}`), both: [null, 5],
  },
  'top-up': {
    ...onAgent, prepare: withCredit, open: async (n) => { await press(`Top up ${n} credit`); await fill('Amount, tokens', '20'); },
    state: credit, once: 120, rival: (n) => topUp(n, 'other', 3), both: [null, 123],
  },
  'take-back': {
    ...onAgent, prepare: async (n) => { await withCredit(n); await topUp(n, 'wrong', 20); }, open: (n) => press(`Take back top-up ${n}-wrong`),
    state: credit, once: 100, rival: (n) => topUp(n, 'other', 3), both: [null, 103],
  },
  'return-reservation': {
    ...onAgent,
    prepare: async (n) => {
      await withCredit(n);
      await api(`POST /v1/agents/${n}/reservations`, { tokens: 9, ttl_seconds: 1 });
      await until(() => expired(n));
    },
    open: () => page.getByRole('button', { name: /^Return reservation/ }).click(), state: credit, once: 100,
    rival: async (n) => api('POST /v1/budgets/returns', { agent: n, reservation: (await expired(n)).id }), both: [null, 100],
  },
  'create-object': {
    at: () => 'policies/new', open: async (n) => { await page.getByLabel('Name', { exact: true }).fill(n); await press('Review and save'); },
    state: async (n) => (await api(`GET /v1/policies/${n}`)).capacity, once: 1000, rival: (n) => putPolicy(n, 7), both: ['This name already exists.', 7],
  },
  'save-object': {
    at: (n) => `policies/${n}`, prepare: (n) => putPolicy(n, 10), open: async () => { await page.getByLabel('Amount').fill('25'); await press('Review and save'); },
    state: async (n) => (await agent(n)).limit, once: 25, rival: (n) => putPolicy(n, 7), both: ['Before, it allowed 7 tokens per day.', 7],
  },
  'delete-object': {
    at: (n) => `policies/${n}`, prepare: (n) => putPolicy(n, 10), open: () => press('Delete'),
    state: (n) => exists(`/v1/policies/${n}`), once: false, rival: (n) => putPolicy(n, 7), both: [changed, true],
  },
  undo: {
    at: (n) => `audit?search=${n}`, prepare: async (n) => { await putPolicy(n, 10); await putPolicy(n, 25); },
    open: async () => { await page.getByRole('button', { name: 'Undo' }).first().click(); await dialog.getByText('The undo makes').waitFor(); },
    state: async (n) => (await agent(n)).limit, once: 10, rival: (n) => putPolicy(n, 7), both: ['has changed since', 7],
  },
  enforce: {
    at: () => 'none', prepare: async () => { await api('POST /v1/enforcement/off', { for_seconds: 600 }); await page.reload(); }, open: () => press('Turn on'),
    state: async () => (await api('GET /v1/enforcement')).off.length, once: 0, rival: () => api('POST /v1/enforcement/on'), both: [null, 0],
  },
  'create-value': {
    at: () => 'store', open: async (n) => { await press('New key', 'Counter'); await fill('Key', n); await fill('Initial value', '100'); },
    state: counter, once: 100, rival: (n) => count(n, 7), both: ['This key already exists.', 7],
  },
  count: { ...onKey, prepare: (n) => count(n, 10), state: counter, once: 11, rival: (n) => count(n, 7), both: [null, 18] },
  'edit-value': {
    ...onKey, prepare: (n) => api(`PUT /v1/kv/${n}`, '1'),
    open: async () => { await page.getByLabel('Watch live').check(); await press('Edit'); await fill('Content', '2'); },
    state: (n) => textOf(`/v1/kv/${n}`), once: '2',
    rival: async (n) => {
      await page.locator('.badge', { hasText: 'open' }).waitFor();
      await api(`PUT /v1/kv/${n}`, '777');
      await page.locator('.snippet', { hasText: '777' }).waitFor();
    },
    both: ['Content: 2 instead of 777.', '777'],
  },
  'delete-key': {
    ...onKey, prepare: (n) => api(`PUT /v1/kv/${n}`, '1'), open: () => press('Delete'),
    state: (n) => textOf(`/v1/kv/${n}`), once: false, rival: (n) => api(`PUT /v1/kv/${n}`, '7'), both: ['Content: 7 instead of 1.', '7'],
  },
  'correct-price': {
    at: (n) => `usage?model=${n}`, prepare: (n) => api(`PUT /v1/prices/${n}`, price),
    open: async () => { await press('Correct'); await fill('Input', '1.5'); await fill('Reason', 'typo'); },
    state: (n) => api(`GET /v1/prices/${n}`).then((p) => [p.input_per_million, p.output_per_million, p.corrections.length].join()), once: '1.5,10,1',
    rival: (n) => api(`POST /v1/prices/${n}/corrections`, { ...price, output_per_million: '9', reason: 'other' }), both: ['Output: 10 instead of 9.', '1,9,1'],
  },
  'void-event': {
    at: (n) => `usage/${n}`, prepare: (n) => api('POST /v1/usage', { event_id: n, agent: n, model: 'm', input_tokens: 5 }),
    open: async (n) => { await press('Void an event'); await fill('Event ID', n); await fill('Reason', 'test'); },
    state: async (n) => (await api(`GET /v1/agents/${n}/usage`)).corrections.map((c) => c.reason).join(), once: 'test', rival: voidEvent, both: [null, 'other'],
  },
  'create-team': {
    at: () => 'teams', open: async (n) => { await press('New team'); await fill('Name', n); await fill('Budget, USD', '25'); },
    state: async (n) => (await team(n)).budget, once: '25/month', rival: (n) => putTeam(n, { budget: '7/month' }), both: ['exists already', '7/month'],
  },
  'team-budget': {
    ...onTeam, prepare: (n) => putTeam(n, { budget: '10/month' }), open: async () => { await press('Change budget'); await fill('Budget, USD', '25'); }, asks: true,
    state: async (n) => (await team(n)).budget, once: '25/month', rival: (n) => putTeam(n, { budget: '7/month' }), both: ['25/month instead of 7/month', '7/month'],
  },
  'team-models': {
    ...onTeam, prepare: putTeam, open: async () => { await press('Change models'); await fill('Allowed models', 'gpt-*'); },
    state: async (n) => (await team(n)).models.join(), once: 'gpt-*', rival: (n) => putTeam(n, { models: ['o3'] }), both: ['gpt-* instead of o3', 'o3'],
  },
  'rename-team': {
    ...onTeam, prepare: putTeam, open: async (n) => { await press('Rename'); await fill('New name', `${n}-new`); },
    state: (n) => exists(`/v1/teams/${n}`), once: false, rival: (n) => putTeam(`${n}-new`), both: ['exists already', true],
  },
  'delete-team': { ...onTeam, prepare: putTeam, open: () => press('Delete'), state: (n) => exists(`/v1/teams/${n}`), once: false, rival: join, both: [refused, true] },
  'add-member': {
    ...onTeam, prepare: putTeam, open: async (n) => { await press('Add member'); await fill('Name', `${n}-m`); },
    state: (n) => liveKeys(`${n}-m`), once: 1, rival: join, both: ['exists already', 0],
  },
  'move-member': {
    ...onTeam, prepare: withMember, open: async (n) => { await press(`Edit ${n}-m`, 'Move to another team'); await dialog.getByLabel('To the team').selectOption('red'); },
    state: parentOf, once: 'red', rival: (n) => join(n, 'blue'), both: [removed, 'blue'],
  },
  'remove-member': {
    ...onTeam, prepare: withMember, open: (n) => press(`Edit ${n}-m`, 'Remove from the team'), asks: true,
    state: parentOf, once: false, rival: (n) => join(n, 'blue'), both: [refused, 'blue'],
  },
  'member-key': {
    ...onTeam, prepare: withMember, open: (n) => press(`Edit ${n}-m`, 'New key'), state: (n) => liveKeys(`${n}-m`), once: 2, rival: (n) => join(n, 'blue'), both: [removed, 1],
  },
  'replace-keys': {
    ...onTeam, prepare: withMember, open: (n) => press(`Edit ${n}-m`, 'Replace a leaked key'), state: async (n) => (await keysOf(`${n}-m`)).length, once: 2,
    rival: (n) => api(`DELETE /v1/teams/${n}/members/${n}-m`), both: [refused, 1],
  },
  quotas: {
    at: () => 'access', prepare: (n) => setQuota(n, 10), open: async (n) => { await press(`Edit ${n}`); await fill('Agents', '25'); },
    state: quota, once: 25, rival: (n) => setQuota(n, 7), both: ['Agents: 25 instead of 7.', 7],
  },
  'remove-quotas': {
    at: () => 'access', prepare: (n) => setQuota(n, 10), open: (n) => press(`Remove the quotas of ${n}`),
    state: quota, once: undefined, rival: (n) => setQuota(n, 7), both: ['Agents: 7 instead of 10.', 7],
  },
  'create-key': {
    at: () => 'access', open: async (n) => { await press('New key'); await dialog.getByLabel('Role').selectOption('consumer'); await fill('Name', n); },
    state: liveKeys, once: 1, rival: newKey, both: [null, 2],
  },
  'rotate-key': {
    ...onAPIKey, open: async () => { await page.getByRole('button', { name: /^Rotate/ }).click(); await dialog.getByLabel('The old key ends').selectOption('3600'); },
    once: 2, both: ['the key has ended', 0],
  },
  'revoke-key': { ...onAPIKey, open: () => page.getByRole('button', { name: /^Revoke/ }).click(), once: 0, both: [null, 0] },
  // One node has no failed member, so the browser gets an invented one. The node refuses it, as if another user had been faster.
  'forget-node': {
    at: () => 'cluster',
    prepare: async () => {
      const cluster = await api('GET /v1/cluster');
      cluster.members.push({ ...cluster.members[0], node: 'gone', name: 'gone', state: 'failed' });
      await page.route('**/v1/cluster', (route) => route.fulfill({ json: cluster }));
    },
    open: () => press('Forget'), state: async () => (await api('GET /v1/cluster')).members.length, once: 1, rival: () => {}, both: [refused, 1],
  },
};

async function until(isTrue) {
  for (const deadline = Date.now() + 60000; !await isTrue(); await page.waitForTimeout(100)) assert(Date.now() < deadline, `never true: ${isTrue}`);
}

// idsInSource returns the IDs of all forms and actions, and checks that the console has no other way to write.
function idsInSource() {
  const root = '../../../internal/service/console/app/js/';
  const ids = [];
  for (const file of readdirSync(root, { recursive: true }).filter((name) => name.endsWith('.js'))) {
    const text = readFileSync(root + file, 'utf8');
    assert(['api.js', 'events.js'].includes(file) || !/\bfetch\(|XMLHttpRequest|sendBeacon/.test(text), `${file} sends its own requests`);
    if (file === 'submit.js') continue;
    assert.doesNotMatch(text, /import (\{[^}]*\bcall\b[^}]*\}|\*[^;]*) from '\.+\/api\.js'/, `${file} writes without submit.js`);
    for (const [use, rest] of text.matchAll(/(?:<\$\{(?:Change)?Form\}|useAction\()(.*)/g)) {
      if (file === 'effects.js') continue; // ChangeForm passes its ID on.
      const found = /^(?: id=|)(?:["']([\w-]+)["']|\$\{\w+ \? '([\w-]+)' : '([\w-]+)'\})/.exec(rest);
      assert(found, `${file}: a form must begin with its ID: ${use}`);
      ids.push(...found.slice(1).filter(Boolean));
    }
  }
  return ids;
}

const isWrite = (request) => request.method() !== 'GET' && !/dry_run|v1\/effects/.test(request.url());
let writes = [];
page.on('request', (request) => { if (isWrite(request)) writes.push(request.headers()['idempotency-key']); });
const buttonOf = (id) => page.locator(`[data-action="${id}"]`).first();
const busy = page.locator('[data-action][aria-disabled="true"]').first();

async function begin(action, n) {
  await action.prepare?.(n);
  await go(page, action.at(n));
  await action.open?.(n);
  writes = [];
}

async function doubleClick(id) {
  await buttonOf(id).dblclick();
  await busy.waitFor({ state: 'detached' });
}

async function loseAnswer(id, action, n) {
  await begin(action, n);
  if (action.asks) {
    await doubleClick(id);
    assert.match(await buttonOf(id).innerText(), /^Yes, /);
    assert.equal(writes.length, 0, 'a double click has answered the question');
  }
  let cut;
  const isCut = new Promise((resolve) => { cut = resolve; });
  const lose = async (route) => {
    if (!isWrite(route.request())) return route.fallback();
    await route.fetch();
    await isCut;
    return route.abort();
  };
  await page.route('**/v1/**', lose);
  await buttonOf(id).dblclick();
  await busy.waitFor();
  await page.keyboard.press('Enter');
  cut();
  await page.getByText('The outcome is unknown').waitFor();
  await page.unroute('**/v1/**', lose);
  assert.equal(writes.length, 1, 'the requests of a double click');
  assert.equal(await action.state(n), action.once, 'after the lost answer');
  // A form cannot be sent again once its preview finds the change done.
  await buttonOf(id).evaluate((button) => button.click());
  await busy.waitFor({ state: 'detached' });
  assert.equal(await action.state(n), action.once, 'after the second attempt');
  assert(writes.every((key) => key && key === writes[0]), `the attempts have the keys ${writes}`);
  assert.equal(await page.getByText(refused).count(), 0, 'a change that was made is called rejected');
}

async function meetRival(id, action, n) {
  const [said, state] = action.both;
  await begin(action, n);
  await action.rival(n);
  await doubleClick(id);
  if (said) await page.getByText(said).first().waitFor();
  else await page.locator('dialog [data-action]').waitFor({ state: 'detached' });
  assert(writes.length <= 1, 'a double click has sent two requests');
  assert.equal(await action.state(n), state, 'after both changes');
  if (id === 'correct-price') await picture(page, 'conflict', false);
  if (id === 'create-key') await press('Close');
}

await run(async () => {
  await step('each action of the console is in this test', null, () => assert.deepEqual(idsInSource().sort(), Object.keys(actions).sort()));
  await putPolicy('plan', 10);
  await Promise.all([putTeam('red'), putTeam('blue')]);
  const failures = [];
  for (const [id, action] of Object.entries(actions)) {
    await step(id, page, async () => {
      await loseAnswer(id, action, `${id}-1`);
      await meetRival(id, action, `${id}-2`);
    }).catch((err) => failures.push(err.message));
  }
  assert.equal(failures.join('\n'), '');
});
