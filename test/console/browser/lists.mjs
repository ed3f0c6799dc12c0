// Each list that grows with the data gets ten pages of rows, and the test turns through them.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { api, ask, go, signedIn } from './admin.mjs';
import { accessible, fits, picture, run, step } from './browser.mjs';

const pageSize = Number(/pageSize = (\d+)/.exec(readFileSync('../../../internal/service/console/app/js/table.js', 'utf8'))[1]);
const names = Array.from({ length: 10 * pageSize }, (_, n) => `row-${String(n).padStart(3, '0')}`);
const today = new Date().toISOString().slice(0, 10);

async function forEach(make) {
  const left = [...names];
  await Promise.all(Array.from({ length: 40 }, async () => { while (left.length) await make(left.pop()); }));
}

async function furnish() {
  await api('PUT /v1/policies/plan', { limits: [{ name: 'month', capacity: 9000, window: { unit: 'month' } }] });
  await api('PUT /v1/policies/buyer', { max_holds: names.length, limits: [{ name: 'credit', capacity: 9000, prepaid: true }] });
  await api('POST /v1/lineup', {
    add: true, teams: names.map((n) => ({ name: `team-${n}` })),
    members: [{ name: 'payer', team: 'team-row-000', budget: '5/month' }, ...names.map((n) => ({ name: `person-${n}`, team: 'team-row-000' }))],
  });
  await api('POST /v1/assignments', { assignments: names.map((n) => ({ agent: `customer-${n}`, policy: 'plan' })) });
  await api('POST /v1/consume', { checks: names.map((n) => ({ agent: `customer-${n}` })) });
  await api('POST /v1/usage', { events: names.map((n) => ({ event_id: n, agent: 'user', model: n, input_tokens: 5, occurred_at: `${today}T00:00:00Z` })) });
  await api('POST /v1/changes', { put: names.map((n) => ({ name: `small-${n}`, capacity: 1, refill_rate: 1, interval_seconds: 86400 })) });
  await forEach(async (n) => {
    await api(`PUT /v1/kv/${n}`, '1');
    await api(`PUT /v1/pools/${n}`, { capacity_per_second: 5 });
    await api(`PUT /v1/prices/${n}`, { currency: 'USD', input_per_million: '1', output_per_million: '2' });
    await api(`PUT /v1/tenants/${n}`, { quota: { agents: 5 } });
    await api('POST /v1/keys', { role: 'consumer', name: n });
    await api(`POST /v1/agents/stopped-${n}/stop`);
    await api('POST /v1/budgets/top-ups', { owner: 'buyer', id: n, amount: 1 });
    await api('POST /v1/agents/buyer/reservations', { tokens: 1, ttl_seconds: 3600 });
    await api('POST /v1/usage/corrections', { event_id: n, reason: 'test', usage: { input_tokens: 4 } });
    await ask(`POST /v1/agents/small-${n}/consume`, { tokens: 2 });
  });
}

// The address and the caption of each list, and what names a row.
const lists = [
  ['policies?prefix=small', 'Policies'], ['policies/plan', 'Agents with this policy'], ['policies/plan', 'Budgets, used and left'],
  ['agents?prefix=customer', 'Agents by name'], ['agents?order=stopped', 'Stopped agents'], ['agents?prefix=person', 'Matching people'],
  ['agents/buyer', 'Open reservations', /^\S+/], ['agents/buyer', 'Top-ups and expired reservations'], ['overview', 'Calls by policy', /small-row-\d+/],
  ['teams', 'Teams'], ['teams', 'People without a budget'], ['teams/team-row-000', 'Members'], ['spending', 'Budgets, used and left'],
  ['usage/user', 'Statement'], ['usage/user', 'Corrections'], ['usage/user', 'Prices'], [`spending/${today}?of=&of=user`, 'Models of the day'],
  ['pools', 'Pools'], ['store', 'Keys'], ['access', 'Tenants'], ['access', 'API keys'], ['audit?search=stopped-row', 'Audit log'],
];

// turnAll runs in the page. It returns the text of each row of all pages, and the most rows of one page.
async function turnAll(pager) {
  const rows = [];
  let most = 0;
  for (;;) {
    const texts = [...pager.previousElementSibling.querySelectorAll('tbody tr')].map((row) => [...row.cells].map((cell) => cell.textContent).join(' '));
    rows.push(...texts);
    most = Math.max(most, texts.length);
    const next = pager.querySelector('button:last-child');
    if (next.ariaDisabled === 'true') return { rows, most };
    const turned = new Promise((resolve, reject) => {
      new MutationObserver(resolve).observe(pager.firstElementChild, { subtree: true, characterData: true, childList: true });
      setTimeout(() => reject(new Error('the page has not turned')), 60000);
    });
    next.click();
    await turned;
  }
}

await run(async () => {
  await step('the node gets its rows', null, furnish);
  const page = await signedIn();
  const pagerOf = (caption) => page.getByRole('group', { name: `Pages of ${caption}`, exact: true });
  for (const [address, caption, name = /row-\d+/] of lists) {
    await step(`${address}: ${caption}`, page, async () => {
      await go(page, address);
      const { rows, most } = await pagerOf(caption).evaluate(turnAll);
      const found = rows.map((row) => name.exec(row)?.[0]).filter(Boolean);
      assert.deepEqual([found.length, new Set(found).size], [names.length, names.length]);
      assert(most <= pageSize, `a page has ${most} rows`);
    });
  }
  await step('a phone turns back, and keeps the focus', page, async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    await go(page, 'store');
    for (const [button, first] of [['Next', pageSize + 1], ['Previous', 1]]) {
      await pagerOf('Keys').getByRole('button', { name: button }).click();
      await pagerOf('Keys').getByText(`Rows ${first} to`).waitFor();
      assert.equal(await page.evaluate(() => document.activeElement.textContent), button);
    }
    await fits(page, 'a list');
    await accessible(page, 'a list');
    await picture(page, 'list-phone', false);
  });
});
