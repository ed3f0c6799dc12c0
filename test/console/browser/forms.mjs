// Each form that edits something gets an object with all kinds of rare fields. Unchanged, it cannot be saved. After one edit, the
// node must have the same object with only that edit.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { accessible, check, fits, open, picture, run, see, stage, step } from './browser.mjs';

const [node] = stage.urls;
let key = '';

async function api(method, path, body) {
  const answer = await fetch(node + path, { method, headers: { Authorization: `Bearer ${key}`, 'Content-Type': 'application/json' }, body: JSON.stringify(body) });
  check(answer.ok, `${method} ${path}: ${await answer.clone().text()}`);
  return answer.json();
}

const plan = {
  match: 'customer:*', capacity: 5000, refill_rate: 0.5, interval_seconds: 90, durability: 'async', mode: 'eventual', inline: 'policy', floor: 0,
  max_holds: 7, on_expiry: 'cancel', allowed_models: ['gpt-*'], on_exhaustion: 'deny',
  limits: [
    { name: 'rate', unit: 'requests', capacity: 137, refill_rate: 137, interval_seconds: 60 },
    { name: 'second', unit: 'requests', capacity: 9, interval_seconds: 1, algorithm: 'sliding-window', shadow: true },
    { name: 'monthly', capacity: 20000, rollover: 100, window: { unit: 'month', zone: 'Europe/Berlin', anchor: { day: 15 } }, warn_at: [0.125] },
    { name: 'spend', unit: 'money', capacity: '0.123456789', window: { unit: 'day' }, unknown_cost: 'assume', models: ['gpt-5*'] },
    { name: 'credit', unit: 'money', capacity: '5', prepaid: true },
    { name: 'run', unit: 'tokens', capacity: 900, per_run: true },
    { name: 'open', unit: 'concurrency', capacity: 3, scope: 'group' },
  ],
};

await run(async () => {
  key = JSON.parse(execFileSync(stage.clawd, ['key', 'create', '--role', 'admin', '-o', 'json', '--addr', node], { encoding: 'utf8' })).key;
  const page = await open();
  page.expected = [/401/];
  const go = (address) => page.goto(`${node}/ui/#/${address}`);
  const button = (name) => page.getByRole('button', { name, exact: true });
  const dialog = page.getByRole('dialog');
  const amountOf = (limit) => page.getByRole('group', { name: `Limit ${limit}`, exact: true }).getByLabel('Amount');
  const reviewAndSave = async (sentence) => {
    await button('Review and save').click();
    await dialog.getByText(sentence).waitFor();
    assert.equal(await dialog.locator('.changes li').count(), 1, await dialog.locator('.changes').innerText());
    await button('Save changes').click();
  };

  // edits runs one form. It types another value and then the old one, and at last the new one. expect turns the old object into the new one.
  const edits = (name, { read, show, field, value, verb, save = () => button(verb).click(), expect }) => step(name, page, async () => {
    const before = await read();
    await show();
    const had = await field().inputValue();
    check(await button(verb).isDisabled(), 'the untouched form can be saved');
    await field().fill(value);
    await field().fill(had);
    check(await button(verb).isDisabled(), 'the form can be saved with its old value');
    await field().fill(value);
    await save();
    await dialog.waitFor({ state: 'detached' });
    const want = structuredClone(before);
    assert.deepEqual(await read(), expect(want) ?? want);
  });

  await go('');
  await page.getByLabel('API key').fill(key);
  await button('Sign in').click();
  await api('PUT', '/v1/policies/new', plan);

  await step('the list leads to the policy with the name new, and its button to an empty form', page, async () => {
    await go('policies');
    await page.getByRole('link', { name: 'New policy' }).click();
    await page.getByRole('heading', { level: 1, name: 'New policy' }).waitFor();
    await go('policies');
    await page.getByRole('link', { name: 'new', exact: true }).click();
    await page.reload();
    await page.getByRole('heading', { level: 1, name: 'new', exact: true }).waitFor();
    await accessible(page, 'a plan');
    await picture(page, 'form-plan');
    await page.setViewportSize({ width: 390, height: 844 });
    await fits(page, 'a plan');
    await picture(page, 'form-plan-phone');
    await page.setViewportSize({ width: 1320, height: 900 });
  });

  const ofPlan = { read: () => api('GET', '/v1/policies/new'), show: () => go('policies/%6Eew'), verb: 'Review and save' };
  await edits('the rate of a plan', {
    ...ofPlan, field: () => amountOf('rate'), value: '300',
    save: () => reviewAndSave('Allows 300 requests per minute. Before, it allowed 137 requests per minute.'),
    expect: (p) => { Object.assign(p.limits[0], { capacity: 300, refill_rate: 300 }); },
  });
  await edits('the refill of a bucket with a burst', {
    ...ofPlan, field: () => amountOf('capacity'), value: '5000', save: () => reviewAndSave('Allows 5,000 tokens in 1 min 30 s.'),
    expect: (p) => { p.refill_rate = 5000; },
  });
  for (const [limit, index, value, stored] of [['second', 1, '10', 10], ['monthly', 2, '30k', 30000], ['spend', 3, '7.5', '7.5'], ['run', 5, '0', 0], ['open', 6, '4', 4]]) {
    await edits(`the limit ${limit} of a plan`, {
      ...ofPlan, field: () => amountOf(limit), value, save: () => reviewAndSave('Allows '), expect: (p) => { p.limits[index].capacity = stored; },
    });
  }
  await edits('the pattern of a plan', {
    ...ofPlan, field: () => page.getByLabel('Pattern'), value: 'c*', save: () => reviewAndSave('Pattern: c* instead of customer:*.'), expect: (p) => { p.match = 'c*'; },
  });

  await step('a limit of 0 stays one, and can be lifted', page, async () => {
    await api('PUT', '/v1/policies/closed', { capacity: 10, refill_rate: 10, interval_seconds: 60, limits: [plan.limits[0]] });
    await go('policies/closed');
    for (const [amount, status] of [['0', 400], ['20', 200]]) {
      await amountOf('capacity').fill(amount);
      await reviewAndSave(`Allows ${amount} tokens per minute`);
      await dialog.waitFor({ state: 'detached' });
      const answer = await fetch(`${node}/v1/agents/closed/consume`, { method: 'POST', headers: { Authorization: `Bearer ${key}` } });
      assert.equal(answer.ok, status === 200, await answer.text());
    }
  });

  await step('a pool with the name new is created', page, async () => {
    await go('pools/new');
    await page.getByLabel('Name', { exact: true }).fill('new');
    await page.getByLabel('Capacity, tokens per second').fill('50');
    await button('Review and save').click();
    await button('Create pool').click();
    await page.getByRole('heading', { level: 1, name: 'new', exact: true }).waitFor();
  });
  await api('PUT', '/v1/pools/gpu', { upstream: 'ollama', models: 'llama* qwen*', max_calls: 4, lend_all: true, max_queue_delay_ms: 0 });
  await edits('a pool', {
    read: async () => ({ ...await api('GET', '/v1/pools/gpu'), status: null, queue: null }), show: () => go('pools/gpu'), verb: 'Review and save',
    field: () => page.getByLabel('Maximum of open calls'), value: '6', save: () => reviewAndSave('Maximum of open calls: 6 instead of 4.'),
    expect: (p) => { p.max_calls = 6; },
  });

  await api('PUT', '/v1/agents/c1/policy', { policy: 'new', limits: { monthly: 700, spend: 2.5 }, month_start: 3 });
  const ofAgent = (agent, action) => ({ show: async () => { await go(`agents/${agent}`); await button(action).click(); } });
  const assignment = async () => (await api('GET', '/v1/agents/c1/explain')).state.assignment;
  await edits('an assignment', {
    ...ofAgent('c1', 'Assign policy'), read: assignment, field: () => dialog.getByLabel('Own amount of rate'), value: '400', verb: 'Save assignment',
    expect: (a) => { a.limits.rate = 400; },
  });
  await edits('more for a customer with an assignment', {
    ...ofAgent('c1', 'Give more'), read: assignment, field: () => dialog.getByLabel('Tokens per month'), value: '1k', verb: 'Save amounts',
    expect: (a) => { a.limits.monthly = 1000; },
  });
  await edits('more for an agent with a policy of its own', {
    ...ofAgent('closed', 'Give more'), read: () => api('GET', '/v1/policies/closed'), field: () => dialog.getByLabel('Requests per minute'), value: '200',
    verb: 'Save amounts', expect: (p) => { Object.assign(p.limits[0], { capacity: 200, refill_rate: 200 }); },
  });
  await edits('more for an agent with the default policy', {
    ...ofAgent('zoe', 'Give more'), read: async () => (await api('GET', '/v1/agents/zoe')).policy, field: () => dialog.getByLabel('Tokens per hour'), value: '3000',
    verb: 'Save amounts', expect: (p) => ({ ...p, name: 'zoe', capacity: 3000, refill_rate: 3000, inline: 'request', allow_inline: true }),
  });

  await api('PUT', '/v1/policies/lab', { team: true, allowed_models: ['gpt-*', '!gpt-4*'], limits: [
    { name: 'tokens', capacity: 9000, window: { unit: 'day', zone: 'Asia/Tokyo' } },
    { name: 'spend', unit: 'money', capacity: '25', window: { unit: 'month', zone: 'Europe/Berlin', anchor: { day: 5 } }, warn_at: [0.5] },
    plan.limits[0],
  ] });
  const ofTeam = (action) => ({ read: () => api('GET', '/v1/policies/lab'), show: async () => { await go('teams/lab'); await button(action).click(); } });
  const saveAfterQuestion = (verb) => async () => {
    await button(verb).click();
    await button(`Yes, ${verb.toLowerCase()}`).click();
  };
  await edits('the budget of a team', {
    ...ofTeam('Change budget'), field: () => dialog.getByLabel('Budget, USD'), value: '40', verb: 'Save budget', save: saveAfterQuestion('Save budget'),
    expect: (p) => { p.limits[1].capacity = '40'; },
  });
  await edits('the models of a team', {
    ...ofTeam('Change models'), field: () => dialog.getByLabel('Allowed models'), value: 'gpt-*', verb: 'Save models', save: saveAfterQuestion('Save models'),
    expect: (p) => { p.allowed_models = ['gpt-*']; },
  });

  await api('PUT', '/v1/tenants/new', { quota: { requests_per_second: 500, agents: 9, kv_bytes: 1000, holds: 3, watchers: 2, merge_share: 70 } });
  await edits('the quotas of a tenant', {
    read: async () => (await api('GET', '/v1/tenants/new')).quota, show: async () => { await go('access'); await button('Edit new').click(); },
    field: () => dialog.getByLabel('Requests per second'), value: '750', verb: 'Save', expect: (q) => { q.requests_per_second = 750; },
  });

  await api('PUT', '/v1/prices/m', {
    currency: 'USD', input_per_million: '1', output_per_million: '2', cache_write_per_million: '1.25', per_search: '0.01', context_window: 200000,
    effective_from: '2020-01-01T00:00:00Z',
  });
  await edits('the correction of a price', {
    read: async () => ({ ...(await api('GET', '/v1/prices')).prices.find((p) => p.model === 'm'), corrections: null }),
    show: async () => { await go('usage'); await button('Correct').click(); await dialog.getByLabel('Reason', { exact: true }).fill('a typo'); },
    field: () => dialog.getByLabel('Output', { exact: true }), value: '3', verb: 'Correct price', expect: (p) => { p.output_per_million = '3'; },
  });

  const value = `${node}/v1/kv/new`;
  await fetch(`${value}?ttl_seconds=7200`, { method: 'PUT', headers: { Authorization: `Bearer ${key}`, 'Content-Type': 'text/csv' }, body: '\ufeffa,b\r\n1,2\r\n' });
  await edits('a value of the store', {
    read: async () => {
      const answer = await fetch(value, { headers: { Authorization: `Bearer ${key}` } });
      const hoursLeft = Math.round((Date.parse(answer.headers.get('Expires')) - Date.now()) / 3600000);
      return { type: answer.headers.get('Content-Type'), hoursLeft, text: Buffer.from(await answer.arrayBuffer()).toString() };
    },
    show: async () => { await go('store'); await button('new').click(); await button('Edit').click(); },
    field: () => dialog.getByLabel('Content'), value: '\ufeffa,b\n1,3\n', verb: 'Save', expect: (v) => { v.text = '\ufeffa,b\r\n1,3\r\n'; },
  });
  await see(page, 'Saved.');
});
