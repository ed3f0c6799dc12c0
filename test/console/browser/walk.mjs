// Walks through the console as a person does. Go (../walk_test.go) has put up the stage and tells in WALK where it is:
// {urls, control, pictures, short, extra, docs}. Every step says what it is about; the first that fails ends the walk with its name,
// a picture and exit status 1.
import { execFileSync } from 'node:child_process';
import { accessible, check, fits, open, patience, picture, run, see, stage, step } from './browser.mjs';

const base = `${stage.urls[0]}/ui/`;

async function go(page, address, heading) {
  await page.goto(`${base}#/${address}`);
  await page.getByRole('heading', { level: 1, name: heading, exact: true }).waitFor();
}

const pages = [
  ['overview', 'Overview', 'Most denied agents'],
  ['overview?range=month&policy=paid', 'Overview', 'per 4 hours'],
  ['spending', 'Spending', 'engineering-reviewer'],
  ['teams', 'Teams', 'engineering'],
  ['teams/engineering', 'engineering', 'By day and provider'],
  ['cluster', 'Cluster', 'checks passed'],
  ['agents', 'Agents', 'agent:checkout'],
  ['agents/agent%3Ascraper', 'agent:scraper', 'Last denial'],
  ['pools', 'Pools and refill', 'gpt-4o'],
  ['pools/gpt-4o', 'gpt-4o', 'Total capacity'],
  ['pools/own-gpu', 'own-gpu', '4 at once'],
  ['policies', 'Policies', 'services'],
  ['policies/chats', 'chats', 'Estimate: '],
  ['policies/new', 'New policy', 'A token bucket'],
  ['policies/research', 'research', 'An edit keeps what was spent'],
  ['agents/research-1', 'research-1', 'longest wait'],
  ['store', 'Store', 'Good morning'],
  ['usage/agent%3Acheckout', 'Statements and prices', 'Download CSV'],
  ['access', 'Tenants and keys', 'globex'],
  ['audit', 'Audit log', 'created chats: limit'],
];

const fileOf = (address) => decodeURIComponent(address).replace(/[^a-z0-9]+/gi, '-');

async function everyPage(look, label) {
  const page = await open(look);
  for (const [address, heading, text] of pages) {
    await step(`${label}: ${address}`, page, async () => {
      await go(page, address, heading);
      await see(page, text);
      if (!stage.short) await page.waitForTimeout(1500); // charts draw their second figure
      await fits(page, address);
      await accessible(page, address);
      await picture(page, `${label}-${fileOf(address)}`);
    });
  }
  await page.context().close();
}

// reference is a page of its own, which the console leads to.
async function reference(look, label) {
  const page = await open(look);
  await step(`${label}: the API reference`, page, async () => {
    await page.goto(`${base}docs`);
    await page.getByRole('heading', { level: 1, name: 'API reference' }).waitFor();
    const command = page.locator('#consume .snippet');
    await command.filter({ hasText: `'${stage.urls[0]}/v1/agents/agent:42/consume'` }).waitFor();
    await fits(page, 'the reference');
    await accessible(page, 'the reference');
    await picture(page, `${label}-reference`, false);
    await page.keyboard.press('/');
    await page.keyboard.type('settle');
    await page.locator('#settleHold').waitFor();
    check(!(await page.locator('#consume').isVisible()), 'what does not fit is still there');
    await page.locator('#settleHold').getByRole('link', { name: 'SettleRequest' }).first().click();
    await page.locator('#schema-SettleRequest').waitFor();
  });
  await page.context().close();
}

// paintOf opens an address in a browser without a cache and returns when something was first painted, and how much was loaded.
async function paintOf(address, text) {
  const page = await open();
  page.expected = [/favicon/]; // a page of text names none
  await page.goto(address);
  if (text) await see(page, text);
  await page.waitForFunction(() => performance.getEntriesByName('first-contentful-paint').length > 0);
  const found = await page.evaluate(() => ({
    paint: performance.getEntriesByName('first-contentful-paint')[0].startTime,
    bytes: performance.getEntriesByType('resource').concat(performance.getEntriesByType('navigation')).filter((r) => r.name.includes('/ui/')).reduce((sum, r) => sum + r.transferSize, 0),
  }));
  await page.context().close();
  return found;
}

// A second is meant for a machine that has time for it. How much this one has is told by a plain page of text, painted in turns
// with the console: where even that takes long, the console may take eight times as long. The best of a few rounds counts.
async function firstPaint() {
  await step('the first page is painted within a second', null, async () => {
    let best = Infinity;
    let word = Infinity;
    for (let round = 0; round < 5 && best > 1000; round++) {
      word = Math.min(word, (await paintOf(`${stage.urls[0]}/ui/vendor/htm.LICENSE.txt`)).paint);
      const { paint, bytes } = await paintOf(base, 'Most denied agents');
      best = Math.min(best, paint);
      console.log(`   first paint after ${Math.round(paint)} ms (a page of text: ${Math.round(word)} ms), ${bytes} bytes`);
      check(bytes < 250 * 1024, `${bytes} bytes`);
    }
    // A short walk is a test for machines that are busy with others: it finds a page that waits for something, no more.
    check(best <= (stage.short ? 20000 : Math.max(1000, 8 * word)), `first paint after ${Math.round(best)} ms, of a page of text after ${Math.round(word)} ms`);
  });
}

// number reads a tile.
const tile = (page, name) => page.locator('.tile', { hasText: name }).locator('.value').innerText();

async function clicks() {
  const page = await open();
  await step('the figures of the cluster move', page, async () => {
    await go(page, 'cluster', 'Cluster');
    await page.getByRole('status').filter({ hasText: 'Live' }).waitFor();
    check(/[1-9]/.test(await tile(page, 'Decisions')), 'no decisions are shown under load');
    check(/3 of 3/.test(await tile(page, 'Reachable')), 'not all peers are in touch');
    await see(page, 'per second, all 3 nodes');
    const nodes = page.getByRole('region', { name: 'Nodes', exact: true });
    for (const node of ['amber', 'birch', 'cedar']) await nodes.getByRole('row').filter({ hasText: node }).filter({ hasText: /[1-9]/ }).waitFor();
    await page.getByRole('button', { name: 'This node' }).click();
    await see(page, 'per second, this node');
    const before = await page.locator('.chart').first().getAttribute('aria-label');
    await page.waitForFunction((was) => document.querySelector('.chart').getAttribute('aria-label') !== was, before);
  });
  await step('keys of the keyboard lead to pages, and help lists them', page, async () => {
    await page.keyboard.press('g');
    await page.keyboard.press('o');
    await page.getByRole('heading', { level: 1, name: 'Overview' }).waitFor();
    await page.keyboard.press('?');
    await page.getByRole('dialog').getByText('Search on this page').waitFor();
    await accessible(page, 'help');
    await page.keyboard.press('Escape');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    check(await page.evaluate(() => document.activeElement.tagName !== 'INPUT'), 'the focus is lost in a field');
  });
  await step('a reader comes to the page by the skip link, also on a slow network', page, async () => {
    await page.route('**/pages/overview.js', (route) => setTimeout(() => route.continue(), 4000), { times: 1 });
    await page.goto(base);
    await see(page, 'Most denied agents');
    await page.keyboard.press('Tab');
    check(/Skip/.test(await page.evaluate(() => document.activeElement.textContent)), 'the first stop of Tab is not the skip link');
    await page.keyboard.press('Enter');
    check(await page.evaluate(() => document.activeElement.tagName === 'H1'), 'the skip link does not lead to the heading');
  });
  await step('the theme is chosen and kept', page, async () => {
    const theme = () => page.evaluate(() => document.documentElement.dataset.theme);
    await page.locator('[data-theme-button]').click();
    await page.locator('[data-theme-button]').click();
    check((await theme()) === 'dark', 'not dark');
    await page.reload();
    await see(page, 'Most denied agents');
    check((await theme()) === 'dark', 'the choice is forgotten');
    await page.locator('[data-theme-button]').click();
  });
  await agents(page);
  await limits(page);
  await budgets(page);
  await policies(page);
  await store(page);
  await conflicts(page);
  await page.context().close();
}

async function agents(page) {
  await step('agents are searched and paged, thousands of them', page, async () => {
    await go(page, 'agents', 'Agents');
    await see(page, 'agent:checkout');
    await page.keyboard.press('/');
    await page.keyboard.type('user:');
    await see(page, 'user:000000');
    await page.getByRole('button', { name: 'Next' }).click();
    await see(page, 'user:000040');
    const last = `user:${String(stage.extra - 1).padStart(6, '0')}`;
    await page.getByLabel(/^Search agents/).fill(last.slice(0, -1));
    await page.getByRole('link', { name: last }).waitFor();
    await page.getByLabel(/^Search agents/).fill('nobody-');
    await see(page, 'No agent begins with this text');
    await page.getByRole('link', { name: 'Open this exact name' }).click();
    await page.getByRole('heading', { name: 'nobody-' }).waitFor();
  });
  await step('an agent that is denied is explained', page, async () => {
    await go(page, 'agents/agent%3Ascraper', 'agent:scraper');
    await see(page, 'exact name');
    await see(page, 'Denied by');
    await page.getByLabel('Tokens', { exact: true }).fill('59');
    await page.getByRole('button', { name: 'Check', exact: true }).click();
    await see(page, /59 would be (allowed|denied)/);
    await page.getByLabel('Tokens', { exact: true }).fill('-1');
    await see(page, 'Enter a whole number of at least 1.');
    await go(page, 'agents/chat%3Aacme', 'chat:acme'); // which every node grants something
    for (const node of ['amber', 'birch', 'cedar']) await page.getByRole('row').filter({ hasText: node }).first().waitFor();
  });
  await step('tokens are given back, a bucket is filled, an agent is forgotten', page, async () => {
    await go(page, 'agents/user%3A000007', 'user:000007');
    await page.getByRole('button', { name: 'Refund', exact: true }).click();
    await page.getByRole('dialog').getByLabel('Tokens').fill('2');
    await page.getByRole('button', { name: 'Refund tokens' }).click();
    await see(page, '2 tokens refunded.');
    await page.getByRole('button', { name: 'Reset', exact: true }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Reset agent' }).click();
    await see(page, 'Agent reset.');
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await accessible(page, 'confirmation');
    await page.getByRole('button', { name: 'Delete agent' }).click();
    await page.getByRole('heading', { level: 1, name: 'Agents' }).waitFor();
  });
}

async function limits(page) {
  await step('an agent under several limits shows what each says, and its open reservations', page, async () => {
    await go(page, 'agents/research-1', 'research-1');
    const standing = page.getByRole('region', { name: 'Limits', exact: true });
    await standing.getByRole('row').filter({ hasText: 'acme / spend' }).getByText('allows').waitFor();
    await standing.getByRole('row').filter({ hasText: 'research / tokens' }).getByText('longest wait').waitFor();
    await standing.getByRole('row').filter({ hasText: 'researchers / trial' }).getByText('shadow').waitFor();
    await standing.getByRole('row').filter({ hasText: 'acme / spend' }).getByText('80 % used').waitFor();
    const holds = page.getByRole('region', { name: 'Open reservations' });
    const before = await holds.getByRole('button', { name: /^Cancel reservation/ }).count();
    check(before === 2, `${before} holds are shown`);
    await holds.getByRole('button', { name: /^Cancel reservation/ }).first().click();
    await accessible(page, 'cancel a hold');
    await page.getByRole('button', { name: 'Cancel reservation', exact: true }).click();
    await see(page, /Reservation cancelled, \d+ tokens returned/);
    await page.waitForFunction(() => document.querySelectorAll('button[aria-label^="Cancel reservation"]').length === 1);
  });
  await step('a budget is made in the form', page, async () => {
    await go(page, 'policies/new', 'New policy');
    await page.getByLabel('Name', { exact: true }).fill('daily');
    await page.getByLabel('Period').selectOption('day');
    await page.getByLabel('Counted as').selectOption('budget');
    await page.getByText('Parent and enforcement').click();
    await page.getByLabel('Parent policy').fill('acme');
    await page.getByText('More about this limit').click();
    await page.getByLabel('Warnings').fill('95, nonsense');
    await see(page, 'Enter fractions above 0');
    await page.getByLabel('Warnings').fill('80%, 0.95');
    await page.getByRole('button', { name: 'Review and save' }).click();
    await see(page, 'New limit: 1,000 tokens per calendar day.');
    await see(page, 'Warnings of the limit of tokens: 80%, 95%.');
    await page.getByRole('button', { name: 'Create policy' }).click();
    await page.waitForURL(/policies\/daily/);
    const stored = await (await fetch(`${stage.urls[0]}/v1/policies/daily`)).json();
    check(stored.window.unit === 'day' && stored.parent === 'acme' && stored.refill_rate === undefined, JSON.stringify(stored));
  });
}

// history is what an operator does after a customer's complaint. The stage has planted three weeks of the policy paid.
async function history(look, label) {
  const page = await open(look);
  const rowsOf = (name) => page.getByRole('region', { name, exact: true }).getByRole('row');
  const press = (name) => page.getByRole('button', { name, exact: true }).click();
  const customer = `paid:<b>${label}`;
  const consume = (node, tokens) => fetch(`${stage.urls[node]}/v1/agents/${encodeURIComponent(customer)}/consume`, {
    method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ tokens }),
  });
  await step(`${label}: the last day, week and month have their calls, and a click on a bar shows its policies`, page, async () => {
    await go(page, 'overview', 'Overview');
    for (const [range, text] of [['Day', 'per 10 minutes'], ['Week', 'per hour'], ['Month', 'per 4 hours']]) {
      await press(range);
      await see(page, text);
      await fits(page, range);
      await picture(page, `${label}-history-${range}`);
    }
    await see(page, 'The history begins at');
    await see(page, 'This list may lack denials before');
    const { width, height } = await page.locator('.u-over').boundingBox();
    await page.locator('.u-over').click({ position: { x: width / 4, y: height / 2 } });
    await see(page, 'The nodes no longer know these agents');
    check((await rowsOf('Calls by policy').count()) === 2, 'a time two weeks ago has other policies than paid');
    await page.getByRole('link', { name: 'Show the whole month' }).click();
    await rowsOf('Calls by policy').getByRole('link', { name: 'services' }).waitFor();
  });
  await step(`${label}: a policy leads to its peak, the peak to an agent of all nodes, and the agent to its explanation`, page, async () => {
    for (const node of [0, 1, 2, 1, 2]) check((await consume(node, 60000)).status === 400, 'a call above the limit has passed');
    await press('Hour');
    await rowsOf('Calls by policy').getByRole('link', { name: 'paid', exact: true }).click();
    await see(page, 'Only the calls under the policy paid');
    await rowsOf('Most denied agents').filter({ hasText: customer }).getByText('5', { exact: true }).waitFor();
    await page.getByRole('link', { name: 'All policies' }).click();
    await page.getByText('Only the calls under').waitFor({ state: 'detached' });
    await rowsOf('Calls by policy').getByRole('link', { name: 'services' }).waitFor();
    await page.getByRole('link', { name: 'Show the peak of denials' }).click();
    await page.getByRole('link', { name: 'Show the whole hour' }).waitFor();
    await rowsOf('Most denied agents').getByRole('link', { name: 'agent:scraper' }).waitFor();
    await accessible(page, 'a peak');
    await picture(page, `${label}-history-peak`);
    await rowsOf('Most denied agents').getByRole('link', { name: 'agent:scraper' }).click();
    await see(page, 'Explanation');
  });
  await step(`${label}: one customer gets more`, page, async () => {
    await go(page, `agents/${encodeURIComponent(customer)}`, customer);
    await see(page, 'The same call is larger than the limit ever allows.');
    await press('Give more');
    await page.getByLabel('Tokens per day').fill('2M');
    await fits(page, 'give more');
    await accessible(page, 'give more');
    await picture(page, `${label}-give-more`, false);
    await press('Save amounts');
    await page.getByRole('dialog').waitFor({ state: 'detached' }); // The form shows the next sentence before it is saved.
    await see(page, '2,000,000 tokens per day, in bursts of up to 100,000');
    check((await consume(0, 60000)).ok, 'the larger call is still denied');
  });
  await step(`${label}: a pool says what it gains`, page, async () => {
    // On a slow machine, the crowd may ask for less than the fixed rate. So one more chat asks until the pool has lent it something.
    const gain = async () => (await (await fetch(`${stage.urls[0]}/v1/traffic?last=1h&pool=gpt-4o`)).json()).total.gained_tokens;
    for (const deadline = Date.now() + 4 * patience; !await gain();) {
      check(Date.now() < deadline, 'the pool has lent nothing');
      await Promise.all(Array.from({ length: 10 }, () => fetch(`${stage.urls[0]}/v1/agents/chat:eager/consume?tokens=4`, { method: 'POST' }).then((r) => r.text())));
    }
    await go(page, 'pools/gpt-4o', 'gpt-4o');
    await see(page, /^Estimate: [\d,]+ tokens? passed in the last hour that the fixed rate would have denied/);
  });
  await page.context().close();
}

async function windows() {
  const page = await open();
  await step('a sliding window is made in the form', page, async () => {
    await go(page, 'policies', 'Policies');
    await go(page, 'policies/new', 'New policy');
    await page.getByLabel('Name', { exact: true }).fill('sliding');
    await page.getByLabel('Counted as').selectOption('sliding-window');
    await page.getByLabel('Amount', { exact: true }).fill('5');
    await page.getByRole('button', { name: 'Review and save' }).click();
    await page.getByRole('button', { name: 'Create policy' }).click();
    await page.waitForURL(/policies\/sliding/);
    const stored = await (await fetch(`${stage.urls[0]}/v1/policies/sliding`)).json();
    check(stored.algorithm === 'sliding-window' && stored.capacity === 5 && stored.refill_rate === undefined, JSON.stringify(stored));
    await go(page, 'policies', 'Policies');
    await see(page, '5 tokens per hour, sliding window');
    clawd('policy', 'delete', 'sliding', '--yes');
  });
  await page.context().close();
}

async function assignments() {
  const page = await open();
  await step('a customer gets a plan with an amount of its own, and loses it again', page, async () => {
    const plan = { limits: [{ name: 'monthly', capacity: 5000, window: { unit: 'month' } }] };
    await fetch(`${stage.urls[0]}/v1/policies/pro-plan`, { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(plan) });
    const choose = async (policy) => {
      await page.getByRole('button', { name: 'Assign policy' }).click();
      await page.getByLabel('Assigned policy').selectOption(policy);
    };
    await go(page, 'agents/%3Cb%3Ecustomer', '<b>customer');
    await choose('pro-plan');
    await page.getByLabel('Own amount of monthly').fill('1.5');
    await see(page, 'Must be a whole number.');
    await page.getByLabel('Own amount of monthly').fill('900');
    await page.getByLabel('First day of the month').fill('15');
    await accessible(page, 'assign a policy');
    await picture(page, 'assignment', false);
    await page.getByRole('button', { name: 'Save assignment' }).click();
    await see(page, 'monthly: 900; months begin on day 15');
    await go(page, 'policies', 'Policies');
    await page.getByLabel('Search policies by prefix').fill('pro-plan');
    await see(page, '1 assigned');
    await go(page, 'policies/pro-plan', 'pro-plan');
    await page.getByRole('region', { name: 'Assigned agents' }).getByRole('link', { name: '<b>customer' }).click();
    await choose('');
    await page.getByRole('button', { name: 'Save assignment' }).click();
    await see(page, 'The default policy of the node applies');
    clawd('policy', 'delete', 'pro-plan', '--yes');
  });
  await page.context().close();
}

async function budgets(page) {
  const row = (owner) => page.getByRole('region', { name: 'Budgets', exact: true }).getByRole('row').filter({ hasText: owner });
  const spend = (money) => fetch(`${stage.urls[0]}/v1/agents/design-ada/consume`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ amounts: { money } }) });
  await step('a team gets a budget of money in the form, and shows what it has spent', page, async () => {
    await go(page, 'policies/new', 'New policy');
    await page.getByLabel('Name', { exact: true }).fill('design');
    await page.getByLabel('Pattern').fill('design-*');
    await page.getByLabel('Unit').selectOption('money');
    await page.getByLabel('Period').selectOption('month');
    await page.getByText('More about this limit').click();
    await page.getByLabel('Amount', { exact: true }).fill('lots');
    await see(page, 'Enter an amount such as');
    await page.getByLabel('Amount', { exact: true }).fill('0.3k');
    await page.getByLabel('For', { exact: true }).selectOption('group');
    await page.getByLabel('Warnings').fill('80%');
    await page.getByRole('button', { name: 'Review and save' }).click();
    await page.getByRole('button', { name: 'Create policy' }).click();
    await row('design').getByText('$0.00 of $300.00').waitFor();
    await spend('221');
    await page.getByLabel('Name of the limit').fill('spend');
    await page.getByRole('button', { name: 'Review and save' }).click();
    await see(page, 'The limit money gets the name spend.');
    await page.getByRole('button', { name: 'Save changes' }).click();
    await row('spend').getByText('$221.00 of $300.00').waitFor();
    await accessible(page, 'a policy with a budget');
    await picture(page, 'light-policy-budget');
    await go(page, 'agents/design', 'design');
    await row('design').getByText('$79.00').waitFor();
  });
  await step('an exhausted agent is alarming until its budget is topped up', page, async () => {
    await spend('79');
    await go(page, 'agents/design-ada', 'design-ada');
    const alarm = page.getByRole('alert').filter({ hasText: 'The team design has reached its budget' });
    await alarm.waitFor();
    await row('design').getByText('exhausted').waitFor();
    await accessible(page, 'an exhausted agent');
    await picture(page, 'light-agent-exhausted');
    await page.getByRole('button', { name: 'Top up design spend' }).click();
    await page.getByRole('dialog').getByLabel('Amount, USD').fill('12.50');
    await page.getByRole('button', { name: 'Add amount' }).click();
    await row('design').getByText(/\$300.00 of \$300.00\s*\+ \$12.50 this month only/).waitFor();
    await alarm.waitFor({ state: 'detached' });
  });
}

async function policies(page) {
  await step('a policy is made: faults are said, the change is shown, then it is saved', page, async () => {
    await go(page, 'policies/new', 'New policy');
    await page.getByLabel('Name', { exact: true }).fill('night-jobs');
    await page.getByLabel('Pattern').fill('night:*');
    await page.getByLabel('Amount', { exact: true }).fill('-1');
    await see(page, 'Enter a number such as 5000');
    check(await page.getByRole('button', { name: 'Review and save' }).isDisabled(), 'what is faulty can be saved');
    await page.getByLabel('Amount', { exact: true }).fill('250');
    await page.getByRole('button', { name: 'Review and save' }).click();
    await see(page, 'New limit: 250 tokens per hour.');
    await page.getByText('The same in JSON').click();
    await page.locator('.diff .plus').filter({ hasText: '"capacity": 250' }).waitFor();
    await accessible(page, 'diff');
    await picture(page, 'light-policy-diff', false);
    await page.getByRole('button', { name: 'Create policy' }).click();
    await page.getByRole('heading', { level: 1, name: 'night-jobs' }).waitFor();
  });
  await step('somebody else was faster: theirs against mine, then mine', page, async () => {
    page.expected = [/412/];
    await page.getByLabel('Burst').fill('333');
    await fetch(`${stage.urls[0]}/v1/policies/night-jobs`, { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: '{"match":"night:*","capacity":777,"refill_rate":1000,"interval_seconds":3600}' });
    await page.getByRole('button', { name: 'Review and save' }).click();
    await page.getByRole('button', { name: 'Save changes' }).click();
    await see(page, 'Changed by another user');
    await see(page, 'Before, it allowed 1,000 tokens per hour, in bursts of up to 777.');
    await picture(page, 'light-policy-conflict', false);
    await page.getByRole('button', { name: 'Overwrite' }).click();
    await see(page, 'saved. All reachable nodes');
    const stored = await (await fetch(`${stage.urls[0]}/v1/policies/night-jobs`)).json();
    check(stored.capacity === 333 && stored.refill_rate === 250, `stored is ${JSON.stringify(stored)}`);
    page.expected = [];
  });
  await step('the same as text: what the form does not know is kept, the node has the last word', page, async () => {
    page.expected = [/400/];
    await page.getByRole('button', { name: 'JSON', exact: true }).click();
    const field = page.getByLabel('JSON', { exact: true });
    await field.fill('{"capacity": ');
    check(await page.getByRole('button', { name: 'Review and save' }).isDisabled(), 'broken JSON can be saved');
    await field.fill('{"match": "night:*", "capacity": 250, "refill_rate": 1, "interval_seconds": 1, "surprise": 1}');
    await page.getByRole('button', { name: 'Review and save' }).click();
    await page.getByRole('button', { name: 'Save changes' }).click();
    await see(page, 'The node rejected the change');
    page.expected = [];
  });
  await step('a policy is deleted', page, async () => {
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await page.getByRole('button', { name: 'Delete policy' }).click();
    await page.getByRole('heading', { level: 1, name: 'Policies' }).waitFor();
    check((await fetch(`${stage.urls[0]}/v1/policies/night-jobs`)).status === 404, 'it is still there');
  });
}

async function store(page) {
  await step('keys are made, seen to change, edited and deleted', page, async () => {
    await go(page, 'store', 'Store');
    await page.getByLabel('Watch live').check();
    await see(page, 'count:sessions'); // the crowd's
    await page.locator('.events li').first().waitFor();
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByRole('dialog').getByLabel('Key', { exact: true }).fill('notes/one');
    await page.getByRole('dialog').getByLabel('Content').fill('first');
    await page.getByRole('dialog').getByLabel('Expires after').fill('7200');
    await page.getByRole('dialog').getByRole('button', { name: 'Create' }).click();
    await page.locator('.snippet').filter({ hasText: 'first' }).waitFor();
    await page.locator('.events li').filter({ hasText: 'notes/one' }).first().waitFor();
    await accessible(page, 'store, watching');
    await picture(page, 'light-store-watching');
    await page.getByRole('button', { name: 'Edit' }).click();
    await page.getByRole('dialog').getByLabel('Content').fill('second');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.locator('.snippet').filter({ hasText: 'second' }).waitFor();
    const expires = (await fetch(`${stage.urls[0]}/v1/kv/notes%2Fone`)).headers.get('Expires');
    const minutesLeft = (Date.parse(expires) - Date.now()) / 60_000;
    check(minutesLeft > 110 && minutesLeft < 121, `the edited value expires at ${expires}`);
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await page.getByRole('button', { name: 'Delete key' }).click();
    await see(page, 'notes/one deleted.');
  });
  await step('a set shows its members', page, async () => {
    await fetch(`${stage.urls[0]}/v1/kv/notes/seen/add`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '{"members":["job-1"]}' });
    await page.getByLabel('Watch live').uncheck();
    await page.getByLabel('Search keys by prefix').fill('notes/');
    await page.getByRole('button', { name: 'notes/seen' }).click();
    await page.locator('.snippet').filter({ hasText: '"job-1"' }).waitFor();
    check((await page.getByRole('button', { name: 'Edit' }).count()) === 0, 'a set can be edited as text');
  });
}

async function money(page) {
  await step('a statement is read and taken along as CSV', page, async () => {
    await go(page, 'usage', 'Statements and prices');
    await see(page, 'engineering-reviewer');
    await page.getByLabel('Agent', { exact: true }).fill('agent:checkout');
    await see(page, 'gpt-4o-mini');
    await page.getByLabel('Then by').selectOption('day');
    await page.getByRole('columnheader', { name: 'Day' }).waitFor();
    await see(page, 'small-1');
    const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download CSV' }).click()]);
    check(/^usage-agent_checkout-.*\.csv$/.test(file.suggestedFilename()), file.suggestedFilename());
    const text = (await import('node:fs')).readFileSync(await file.path(), 'utf8');
    check(text.includes('agent,model,day,requests') && text.includes('agent:checkout,small-1,'), text.slice(0, 200));
    await page.getByLabel('Time zone').selectOption('Asia/Tokyo');
    await page.getByLabel('Group by').selectOption('tag');
    await page.getByRole('columnheader', { name: 'Tag' }).waitFor();
  });
}

// spending compares the page with the statements of the API. It comes after the pictures, because it adds usage without a price.
async function spending() {
  const page = await open();
  const dollars = (text) => Number(text.replace(/[^\d.]/g, ''));
  const near = (a, b, what) => check(Math.abs(a - b) < 0.05, `${what} is ${a}, want ${b}`);
  const from = new Date(Date.now() - 80 * 86400000).toISOString().slice(0, 10); // before all usage, also if the month ends meanwhile
  await step('the total, the chart, the rankings and the CSV file agree with the statement', page, async () => {
    const s = await (await fetch(`${stage.urls[0]}/v1/usage?group_by=parent&from=${from}`)).json();
    await go(page, 'spending', 'Spending');
    await page.getByRole('region', { name: 'Budgets nearest to their end' }).getByRole('row').filter({ hasText: /\$[\d,.]+ of \$/ }).first().waitFor();
    await page.getByRole('button', { name: '90 days' }).click();
    near(dollars(await tile(page, 'Total')), Number(s.total), 'the total');
    const first = page.getByRole('region', { name: 'Teams by spending' }).getByRole('row').nth(1);
    near(dollars(await first.innerText()), Number(s.items.find((i) => i.parent === 'engineering').amount), 'the first team');
    await page.getByRole('button', { name: 'Agent', exact: true }).click();
    await page.locator('.legend').getByText('Others').waitFor();
    near((await page.locator('.legend b').allInnerTexts()).reduce((sum, text) => sum + dollars(text), 0), Number(s.total), 'the sum of the layers');
    await page.locator('.stack').press('ArrowLeft');
    await page.locator('.stack-day').getByText(/^\d+ \w+: \$/).waitFor();
    const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download CSV' }).click()]);
    const [header, ...rows] = (await import('node:fs')).readFileSync(await file.path(), 'utf8').trim().split('\r\n').map((line) => line.split(','));
    check(header.slice(0, 2).join() === 'day,agent', header.join());
    near(rows.reduce((sum, row) => sum + Number(row[header.indexOf('amount')]), 0), Number(s.total), 'the sum of the file');
  });
  await step('a total says that it lacks usage, and names stay text', page, async () => {
    const event = { event_id: 'unpriced', agent: 'engineering-reviewer', model: '<b>new</b>', input_tokens: 26000 };
    await fetch(`${stage.urls[0]}/v1/usage`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(event) });
    await page.reload();
    await page.getByRole('button', { name: '90 days' }).click();
    await page.locator('.tile', { hasText: 'Total' }).getByText('at least').waitFor();
    await see(page, '<b>new</b> (26,000 tokens)');
    await page.getByRole('region', { name: 'Teams by spending' }).getByText('at least').waitFor();
    await accessible(page, 'a total that lacks usage');
    await picture(page, 'light-spending-lacks');
  });
  await money(page);
  await page.context().close();
}

// conflicts takes two nodes that cannot hear each other, so that here the answer is a made one.
async function conflicts(page) {
  await step('usage that two nodes took with different contents is shown', page, async () => {
    const claim = { accepted_at: '2026-01-02T03:04:05Z', occurred_at: '2026-01-02T03:04:05Z', agent: 'agent:checkout', model: 'gpt-4o', output_tokens: 1 };
    await page.route('**/v1/usage/conflicts*', (r) => r.fulfill({ json: r.request().url().includes('after=more')
      ? { conflicts: [{ event: 'c0nflict', claims: [{ ...claim, node: 'amber', billed: true, input_tokens: 10 }, { ...claim, node: 'birch', billed: false, input_tokens: 20 }] }] }
      : { conflicts: [], next: 'more' } }));
    await go(page, 'overview', 'Overview');
    await go(page, 'usage', 'Statements and prices');
    await page.getByRole('row').filter({ hasText: 'birch' }).getByText('not billed').waitFor();
    await accessible(page, 'conflicts');
    await page.unroute('**/v1/usage/conflicts*');
  });
}

// trouble: a member dies, then the node itself, and comes back.
async function trouble() {
  const page = await open();
  await step('a member that dies is seen to be silent', page, async () => {
    await go(page, 'cluster', 'Cluster');
    await see(page, 'Console');
    await see(page, 'Scheduled backups: not configured');
    await see(page, 'checks passed');
    await control('kill/cedar');
    await see(page, 'cedar does not respond');
    await see(page, 'cedar is down');
    await page.getByRole('button', { name: 'Forget' }).waitFor();
    await picture(page, 'light-cluster-silent');
    await go(page, 'overview', 'Overview');
    await see(page, 'Nodes that did not answer: cedar.');
    await go(page, 'cluster', 'Cluster');
    await see(page, 'cedar does not respond');
    await control('start/cedar');
    await page.getByText('cedar does not respond').waitFor({ state: 'detached' });
  });
  await step('a node that dies is said to be gone; the page goes on by itself when it is back', page, async () => {
    page.expected = [/ERR_CONNECTION_REFUSED|ERR_CONNECTION_RESET|ERR_INCOMPLETE_CHUNKED_ENCODING|ERR_EMPTY_RESPONSE|503|ERR_ABORTED/];
    await go(page, 'overview', 'Overview');
    await see(page, 'Most denied agents');
    await control('kill/amber');
    await page.locator('.notices').getByText('Disconnected').waitFor();
    await picture(page, 'light-disconnected', false);
    await accessible(page, 'disconnected');
    await control('start/amber');
    await page.locator('.notices').getByText('Disconnected').waitFor({ state: 'detached' });
    await page.getByRole('status').filter({ hasText: 'Live' }).waitFor();
    page.expected = [];
  });
  await page.context().close();
}

// keys come last: from the first one on, the crowd is refused.
async function keys() {
  const page = await open();
  let admin = '';
  page.expected = [/401/];
  await step('the first key is made, shown once, and asked for from then on', page, async () => {
    await go(page, 'access', 'Tenants and keys');
    await see(page, 'No API key exists yet');
    await page.goto('about:blank'); // an address that differs in its fragment only loads nothing
    await page.goto(clawd('key', 'link').match(/http\S+/)[0]);
    await page.getByRole('heading', { level: 1, name: 'Tenants and keys' }).waitFor();
    await page.getByRole('button', { name: 'New key' }).click();
    await accessible(page, 'new key');
    await page.getByRole('button', { name: 'Create key' }).click();
    const shown = page.locator('[data-secret]');
    admin = (await shown.innerText()).trim();
    check(/^ock_/.test(admin), `the key is ${admin.length} bytes and begins otherwise`);
    await see(page, 'Sign in to clawd'); // behind the dialog
    check(await shown.isVisible(), 'the key was taken away while it was read');
    await picture(page, 'light-new-key', false);
    await page.getByRole('button', { name: 'Close', exact: true }).click();
    check(await page.getByText('The key is not valid').count() === 0, 'the empty form reports an error');
  });
  await step('a wrong key is refused in words, the right one opens', page, async () => {
    await accessible(page, 'sign in');
    await picture(page, 'light-sign-in', false);
    await page.getByLabel('API key').fill('ock_wrong');
    await page.getByRole('button', { name: 'Sign in' }).click();
    await see(page, 'The key is not valid');
    await page.getByLabel('API key').fill(admin);
    await page.getByRole('button', { name: 'Sign in' }).click();
    await see(page, 'Sign out');
    check((await page.evaluate(() => localStorage.length + document.cookie.length)) === 0, 'the key is kept where it outlives the tab');
    await page.reload();
    await see(page, 'Sign out');
  });
  const reader = await makeKey(admin, 'read-only');
  const tenant = await makeKey(admin, 'tenant-admin', 'globex');
  await step('a quota is set, a key is made and revoked', page, async () => {
    await go(page, 'access', 'Tenants and keys');
    await page.getByRole('button', { name: 'Edit globex' }).click();
    await page.getByLabel('Requests per second').fill('750');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('row').filter({ hasText: 'globex' }).filter({ hasText: '750' }).first().waitFor();
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByRole('dialog').getByLabel('Name').fill('to be revoked');
    await page.getByRole('dialog').getByLabel('Role').selectOption('agent');
    await page.getByRole('dialog').getByLabel('Agents', { exact: true }).fill('scout*');
    await page.getByRole('dialog').getByLabel('Budget').fill('5/day');
    await page.getByRole('button', { name: 'Create key' }).click();
    await see(page, 'in the policy');
    await page.getByRole('button', { name: 'Close', exact: true }).click();
    const row = page.getByRole('row').filter({ hasText: 'to be revoked' }).filter({ hasText: 'scout*' });
    await row.getByRole('button', { name: /^Revoke/ }).click();
    await page.getByRole('button', { name: 'Revoke key' }).click();
    await row.getByText('revoked', { exact: true }).waitFor();
    await picture(page, 'light-keys');
    await page.getByRole('button', { name: 'Sign out' }).click();
    await see(page, 'Sign in to clawd');
  });
  await step('who may only read has no buttons that write', page, async () => {
    await signIn(page, reader);
    await see(page, 'Read-only: this key');
    await go(page, 'policies/chats', 'chats');
    await see(page, 'Settings (read-only)');
    check((await page.getByRole('button', { name: /Save|Delete|Review/ }).count()) === 0, 'there is a button that writes');
    await go(page, 'store', 'Store');
    check((await page.getByRole('button', { name: 'New key' }).count()) === 0, 'a key of the store can be made');
    await accessible(page, 'reading');
    await picture(page, 'light-reading', false);
  });
  await step('a tenant sees its own', page, async () => {
    await page.getByRole('button', { name: 'Sign out' }).click();
    await signIn(page, tenant);
    await go(page, 'overview', 'Overview');
    await see(page, 'First steps');
    await go(page, 'cluster', 'Cluster');
    await see(page, 'The figures of the nodes include all tenants');
    await go(page, 'agents', 'Agents');
    await see(page, 'No agents yet');
    await picture(page, 'light-empty', false);
    await go(page, 'access', 'Tenants and keys');
    check((await page.getByText('default', { exact: true }).count()) === 0, 'another tenant is shown');
  });
  await page.context().close();
}

// onlyReading is the end of a short walk: once there is a key, each page without one that may write has no button that does.
async function onlyReading() {
  const first = await makeKey('', 'admin');
  const reader = await makeKey(first, 'read-only');
  const page = await open();
  page.expected = [/401/];
  await step('who may only read has no buttons that write', page, async () => {
    await page.goto(base);
    await signIn(page, reader);
    await see(page, 'Read-only: this key');
    for (const [address, heading, text] of pages) {
      if (address === 'policies/new' || address === 'audit') continue;
      await go(page, address, heading);
      if (address !== 'access') await see(page, text); // a reader sees its own tenant only
      else await see(page, 'default');
      const writes = page.getByRole('button', { name: /Save|Delete|Review|New|Create|Forget|Reset|Refund|Cancel|Revoke|Rotate|Edit|Give|Add|Remove/ });
      check((await writes.count()) === 0, `${address}: there is ${(await writes.allInnerTexts()).join(', ')}`);
    }
    check((await page.getByRole('link', { name: /^New/ }).count()) === 0, 'something new can be made');
  });
  await page.context().close();
  await teams(first);
}

// teams runs a team on a phone, from its first member to a leaver, and signs in as that member.
async function teams(admin) {
  const page = await open({ width: 390, height: 844 });
  page.expected = [/401/];
  const dialog = page.getByRole('dialog');
  const press = (name, where = page) => where.getByRole('button', { name, exact: true }).click();
  const look = async (name) => { await fits(page, name); await accessible(page, name); await picture(page, `phone-${name}`); };
  let key = '';
  await step('a team gets a budget, and a member gets a key', page, async () => {
    await page.goto(base);
    await signIn(page, admin);
    await go(page, 'teams', 'Teams');
    await press('New team');
    await dialog.getByLabel('Name').fill('<b>lab</b>');
    await dialog.getByLabel('Budget, USD').fill('1,500');
    await press('Create team');
    await page.getByRole('heading', { level: 1, name: '<b>lab</b>' }).waitFor();
    await press('Add member');
    await dialog.getByLabel('Name').fill('ada');
    await dialog.getByLabel('Budget, USD').fill('250');
    await press('Add member', dialog);
    key = (await page.locator('[data-secret]').innerText()).trim();
    await press('Close');
    const event = { event_id: 'ada-1', agent: 'ada', model: 'gpt-5', input_tokens: 10, consume: true, cost: { amount: '73', currency: 'USD' } };
    await fetch(`${stage.urls[0]}/v1/usage`, { method: 'POST', headers: { Authorization: `Bearer ${key}`, 'Content-Type': 'application/json' }, body: JSON.stringify(event) });
    await page.reload();
    await page.getByRole('row').filter({ hasText: 'ada' }).getByText('$73.00').waitFor();
    await see(page, 'By day and provider');
    await look('team');
  });
  await step('a higher budget has two fields, and asks first', page, async () => {
    await press('Change budget');
    await dialog.getByLabel('Budget, USD').fill('2000');
    check((await dialog.locator('input, select').count()) === 2, 'the form has more than two fields');
    await press('Save budget');
    await dialog.getByText('$2000.00 per month instead of $1500.00 per month, of which $73.00 is spent').waitFor();
    await look('budget');
    await press('Yes, save budget');
    await page.locator('.tile', { hasText: 'Left' }).getByText('$1,927.00').waitFor();
  });
  const member = await open({ width: 390, height: 844 });
  member.expected = [/401/];
  await step('a member sees only its own spending', member, async () => {
    await member.goto(base);
    await signIn(member, key);
    await member.locator('.tile', { hasText: 'Left' }).getByText('$177.00').waitFor();
    await member.locator('.tile', { hasText: 'This month' }).getByText('$73.00').waitFor();
    check((await member.locator('nav a[href="#/teams"], nav a[href="#/spending"]').count()) === 0, 'a member has pages of the whole tenant');
    await fits(member, 'my spending');
    await accessible(member, 'my spending');
    await picture(member, 'phone-mine');
  });
  await member.context().close();
  await step('the reset of a member names its own spending, and leaves that of the team', page, async () => {
    await go(page, 'agents/ada', 'ada');
    await press('Reset');
    await dialog.getByText('The budget forgets $73.00 that ada has spent this month.').waitFor();
    await look('reset');
    await press('Reset agent');
    await see(page, 'Agent reset.');
    await go(page, `teams/${encodeURIComponent('<b>lab</b>')}`, '<b>lab</b>');
    await page.locator('.tile', { hasText: 'Left' }).getByText('$1,927.00').waitFor();
  });
  await step('a leaver loses the key, and the team keeps the spending under a new name', page, async () => {
    await press('Edit ada');
    await press('Remove from the team');
    await press('Remove member');
    await dialog.getByText('The API key of ada is revoked.').waitFor();
    await press('Yes, remove member');
    await press('Rename');
    await dialog.getByLabel('New name').fill('science');
    await press('Rename team');
    await page.getByRole('heading', { level: 1, name: 'science' }).waitFor();
    await page.getByRole('row').filter({ hasText: 'has left' }).getByText('$73.00').waitFor();
    await go(page, 'teams', 'Teams');
    await see(page, 'science');
    await look('teams');
    await go(page, 'spending', 'Spending');
    await page.getByLabel('Team', { exact: true }).selectOption('science');
    await page.locator('.tile', { hasText: 'This month' }).getByText('$73.00').waitFor();
    await look('spending-of-a-team');
    await go(page, 'access', 'Tenants and keys');
    await page.getByLabel('Search keys').fill('agent');
    await page.getByRole('row').filter({ hasText: 'read-only' }).waitFor({ state: 'detached' });
    await page.getByRole('row').filter({ hasText: 'ada' }).getByText('revoked', { exact: true }).waitFor();
    await look('keys');
  });
  await step('the correction of a price shows what it does to the statements', page, async () => {
    await go(page, 'usage', 'Statements and prices');
    await page.getByRole('row').filter({ hasText: 'claude-sonnet-4-5' }).getByRole('button').click();
    await dialog.getByLabel('Output', { exact: true }).fill('15');
    await dialog.getByText('Statements will show the past usage of claude-sonnet-4-5 at $').waitFor();
    await look('correction');
    await press('Cancel');
  });
  await page.context().close();
  await secondDay(admin, 1280, 3);
  await secondDay(admin, 390, 5);
}

// ask calls the first node with a key.
const ask = (key, method, path, body) => fetch(stage.urls[0] + path, {
  method, headers: { Authorization: `Bearer ${key}`, 'Content-Type': 'application/json' }, body: JSON.stringify(body),
});

// secondDay is what an administrator does after the setup. Each width has its own team, and its own expensive day, age days ago.
async function secondDay(first, width, age) {
  const page = await open({ width, height: 844 });
  page.expected = [/401/, /400.*lineup/];
  const dialog = page.getByRole('dialog');
  const press = (name) => page.getByRole('button', { name, exact: true }).click();
  const look = async (name) => {
    await fits(page, name);
    await accessible(page, name);
    await picture(page, `${width}-${name}`, false);
  };
  const must = async (...request) => {
    const answer = await ask(...request);
    check(answer.ok, `${request[2]}: ${await answer.clone().text()}`);
    return answer.json();
  };
  const isLive = async (key) => (await ask(key, 'GET', '/v1/whoami')).ok;
  const team = `<i>design</i>/${width}`;
  const person = `grace-${width}@example.com`;
  const day = new Date(Date.now() - age * 86400000).toISOString().slice(0, 10);
  const { key: admin } = await must(first, 'POST', '/v1/keys', { role: 'admin', name: 'it-desk' });
  const { keys: [leaked] } = await must(admin, 'POST', '/v1/lineup', {
    teams: [{ name: team, budget: '3000/month@Europe/Berlin' }], members: [{ name: person, team }, { name: `bot-${width}`, team }], add: true, keys: 'added',
  });
  const events = [[person, 'claude-opus-4', '95'], [person, 'gpt-5', '5'], [`bot-${width}`, 'gpt-5', '2']].map(([agent, model, amount], i) => (
    { event_id: `${width}-${i}`, agent, model, input_tokens: 1, occurred_at: `${day}T12:00:00Z`, cost: { amount, currency: 'USD' } }));
  await must(admin, 'POST', '/v1/usage', { events });

  await step(`${width} px: an expensive day leads to its teams, people and models`, page, async () => {
    await page.goto(base);
    await signIn(page, admin);
    await go(page, 'spending', 'Spending');
    await press('90 days');
    await page.locator('.tile', { hasText: 'Total' }).waitFor();
    await press('Agent');
    await page.locator(`[data-day="${day}"]`).hover();
    await page.locator('.legend').getByText(`Largest of this day: ${person} $100.00`).waitFor();
    await look('peak');
    await page.locator(`[data-day="${day}"]`).click();
    for (const [list, name, amount] of [['Teams', team, '$102.00'], ['People and agents', person, '$100.00'], ['Models', 'claude-opus-4', '$95.00']]) {
      const largest = page.getByRole('region', { name: `${list} of the day` }).getByRole('row').nth(1);
      await largest.filter({ hasText: name }).getByText(amount).waitFor();
      await look(`day-${fileOf(list)}`);
      await largest.getByText(name).click();
    }
    await page.getByRole('link', { name: 'Previous day' }).click();
    await see(page, 'No usage on this day');
  });
  await step(`${width} px: a leaked key is replaced by the name of its person`, page, async () => {
    await go(page, 'teams', 'Teams');
    await press('Replace a leaked key');
    await dialog.getByLabel('Person').fill('nobody');
    await press('Replace key');
    await dialog.getByText(/^there is no member "nobody"/).waitFor();
    await dialog.getByLabel('Person').fill(person);
    check(await isLive(leaked.key), 'the key has ended too early');
    await press('Replace key');
    const key = await page.locator('[data-secret]').innerText();
    check(await isLive(key) && !(await isLive(leaked.key)), 'the new key has not replaced the old one');
    await look('new-key');
    const [file] = await Promise.all([page.waitForEvent('download'), press('Download file')]);
    const text = (await import('node:fs')).readFileSync(await file.path(), 'utf8');
    check(text.includes(`:8088/anthropic\nexport ANTHROPIC_API_KEY=${key}\n`), text);
    await press('Close');
    await go(page, `access?search=${person}`, 'Tenants and keys');
    const revoke = await page.getByRole('button', { name: /^Revoke/ }).boundingBox();
    check(revoke.x + revoke.width <= width, 'Revoke is beyond the edge');
    await page.getByRole('button', { name: /^Rotate/ }).scrollIntoViewIfNeeded();
    await look('keys');
    await page.getByRole('button', { name: /^Rotate/ }).click();
    await dialog.getByLabel('The old key ends').selectOption('at once');
    await press('Rotate key');
    await press('Close');
    check(!(await isLive(key)), 'the rotated key is still valid');
  });
  await step(`${width} px: a raise keeps its time zone, and a top-up looks temporary`, page, async () => {
    await go(page, `teams/${encodeURIComponent(team)}`, team);
    await press('Change budget');
    check(await dialog.getByLabel('Budget, USD').inputValue() === '3000', 'the field has more than the amount');
    await dialog.getByLabel('Budget, USD').fill('4000');
    await press('Save budget');
    await press('Yes, save budget');
    await page.getByRole('button', { name: /^Top up/ }).click();
    await dialog.getByLabel('Amount, USD').fill('200');
    await press('Add amount');
    await page.locator('.tile', { hasText: 'of $4,000.00' }).getByText('+ $200.00 this month only').waitFor();
    await look('top-up');
    await go(page, 'teams', 'Teams');
    await page.getByRole('row').filter({ hasText: team }).getByText('+ $200.00 this month only').waitFor();
    await look('teams');
  });
  await step(`${width} px: the audit log says who changed which amount, once`, page, async () => {
    await go(page, 'audit', 'Audit log');
    const entry = (n) => page.getByRole('row').nth(n).filter({ hasText: 'it-desk' });
    await entry(1).getByText(`topped up ${team}: limit from $4000.00 to $4200.00, for this month only`).waitFor();
    await entry(2).getByText(`changed ${team}: limit from $3000.00 per month in Europe/Berlin to $4000.00 per month in Europe/Berlin`).waitFor();
    await entry(3).getByText('/rotate').waitFor();
    await entry(4).getByText(`The API key of ${person} is revoked.`).waitFor();
    await look('audit');
  });
  await page.context().close();
}

async function signIn(page, key) {
  await page.getByLabel('API key').fill(key);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
}

// clawd runs the command as the user that runs the nodes.
const clawd = (...words) => execFileSync(stage.clawd, [...words, '--addr', stage.urls[0]], { encoding: 'utf8' }).trim();

async function makeKey(admin, role, tenant) {
  if (!admin) return JSON.parse(clawd('key', 'create', '--role', role, '-o', 'json')).key; // the first needs the owner of the node
  const r = await fetch(`${stage.urls[0]}/v1/keys`, { method: 'POST', headers: { ...(admin && { Authorization: `Bearer ${admin}` }), 'Content-Type': 'application/json' }, body: JSON.stringify({ role, tenant }) });
  check(r.status === 201, `make a key: ${r.status} ${await r.clone().text()}`);
  return (await r.json()).key;
}

async function control(order) {
  const r = await fetch(`${stage.control}/${order}`, { method: 'POST' });
  check(r.ok, `${order}: ${r.status} ${await r.text()}`);
}

// forDocs takes the pictures of docs/guide/console.md.
async function forDocs() {
  const page = await open({ width: 1180, height: 760 });
  await step('pictures for the documentation', page, async () => {
    await go(page, 'spending', 'Spending');
    await see(page, 'engineering-reviewer');
    await page.setViewportSize({ width: 1320, height: 960 });
    await page.screenshot({ path: `${stage.docs}/console-spending.png`, animations: 'disabled' });
    await page.setViewportSize({ width: 1180, height: 620 });
    await page.locator('[data-day]').first().click();
    await page.getByRole('region', { name: 'Teams of the day' }).getByRole('link', { name: 'engineering' }).click();
    await see(page, 'People and agents');
    await page.screenshot({ path: `${stage.docs}/console-day.png`, animations: 'disabled' });
    await page.setViewportSize({ width: 1320, height: 960 });
    await go(page, 'teams/engineering', 'engineering');
    await see(page, 'By day and provider');
    await page.screenshot({ path: `${stage.docs}/console-team.png`, animations: 'disabled' });
    await page.setViewportSize({ width: 1180, height: 760 });
    await page.goto('about:blank');
    await page.waitForTimeout(14 * 60000); // The chart has a bar for each minute of the crowd's calls.
    await page.setViewportSize({ width: 1180, height: 860 });
    await go(page, 'overview', 'Overview');
    await see(page, 'Most denied agents');
    await page.screenshot({ path: `${stage.docs}/console-overview.png`, animations: 'disabled' });
    await page.setViewportSize({ width: 1180, height: 760 });
    await go(page, 'agents/agent%3Ascraper', 'agent:scraper');
    await page.waitForTimeout(20000);
    await page.screenshot({ path: `${stage.docs}/console-agent.png`, animations: 'disabled' });
  });
  await page.context().close();
  const dark = await open({ width: 1180, height: 760, theme: 'dark' });
  await step('and in the dark', dark, async () => {
    await go(dark, 'pools/gpt-4o', 'gpt-4o');
    await see(dark, 'Estimate: ');
    await dark.screenshot({ path: `${stage.docs}/console-pool.png`, animations: 'disabled' });
  });
  await dark.context().close();
}

await run(async () => {
  await firstPaint();
  if (stage.docs) {
    await forDocs();
  } else if (stage.short) {
    const page = await open();
    await budgets(page);
    await page.context().close(); // its requests would fail as soon as a key exists
    await everyPage({ theme: 'light' }, 'light');
    await reference({ theme: 'dark' }, 'dark');
    await assignments();
    await spending();
    await windows();
    await history({}, 'light');
    await onlyReading();
  } else {
    await everyPage({ theme: 'light' }, 'light');
    await everyPage({ theme: 'dark' }, 'dark');
    await everyPage({ width: 390, height: 844 }, 'phone');
    await reference({ theme: 'light' }, 'light');
    await reference({ theme: 'dark' }, 'dark');
    await reference({ width: 390, height: 844 }, 'phone');
    await clicks();
    await assignments();
    await spending();
    await windows();
    await history({}, 'light');
    await history({ width: 390, height: 844 }, 'phone');
    await trouble();
    await keys();
  }
});
