// A company of 2,000 people in 80 teams, as its administrator, a lead and a member see it on a laptop and on a phone.
import { execFileSync } from 'node:child_process';
import { accessible, check, fits, open, picture, run, see, stage, step } from './browser.mjs';

const teamOf = (n) => `Customer Platform Engineering ${String(n % 80).padStart(2, '0')}`;
const personOf = (n) => `firstname.double-surname${String(n).padStart(4, '0')}@subsidiary.international.example.com`;
const numbers = (length) => Array.from({ length }, (_, n) => n);
const teamPage = `teams/${encodeURIComponent(teamOf(79))}`;

const clawd = (env, ...args) => execFileSync(stage.clawd, args, { env: { ...process.env, ...env }, encoding: 'utf8' });
const keyIn = (text) => /ock_[\w-]{50,}/.exec(text)[0];
const admin = keyIn(clawd({ CLAWD_ADDR: stage.urls[0] }, 'key', 'create', '--role', 'admin'));
const asAdmin = { CLAWD_ADDR: stage.urls[0], OPENCLAW_API_KEY: admin };

async function post(url, key, body, ...statuses) {
  const answer = await fetch(url, { method: 'POST', headers: { Authorization: `Bearer ${key}`, 'Content-Type': 'application/json' }, body: JSON.stringify(body) });
  const text = await answer.text();
  check(statuses.includes(answer.status), `${url}: ${answer.status} ${text}`);
}

async function furnish() {
  clawd(asAdmin, 'price', 'set', 'gpt-5', '--input-per-million', '1.25', '--output-per-million', '10');
  await post(`${stage.urls[0]}/v1/lineup`, admin, {
    add: true,
    keys: 'added',
    teams: numbers(80).map((n) => ({ name: teamOf(n), budget: '950000/month' })),
    members: numbers(2000).map((n) => ({ name: personOf(n), team: teamOf(n), budget: '250000/month' })),
  }, 200);
  const events = numbers(2000).map((n) => ({ event_id: `e${n}`, agent: personOf(n), model: 'gpt-5', output_tokens: n === 79 ? 11_156_468_000 : 1_000_000 + n * 23_456 }));
  while (events.length) await post(`${stage.urls[0]}/v1/usage`, admin, { events: events.splice(0, 500) }, 200, 201, 202);
  clawd(asAdmin, 'budget', 'recount', '--yes');
}

async function signIn(url, key, width) {
  const page = await open({ width, height: 844 });
  page.expected.push(/401.*whoami/);
  await page.goto(url);
  await page.evaluate(() => document.documentElement.style.setProperty('--sans', '"DejaVu Sans", sans-serif')); // the widest usual font
  await page.getByLabel('API key').fill(key);
  await page.getByRole('button', { name: 'Sign in' }).click();
  return page;
}

// brokenAmounts runs in the page. It returns the amounts that take two lines, or leave their tile, their cell or the window.
function brokenAmounts() {
  const broken = [];
  const texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const node = texts.currentNode;
    for (const amount of node.data.matchAll(/\$[\d,.]+\d/g)) {
      const range = new Range();
      range.setStart(node, amount.index);
      range.setEnd(node, amount.index + amount[0].length);
      const [first, ...more] = range.getClientRects();
      const edge = Math.min(innerWidth, node.parentElement.closest('.tile, td, main').getBoundingClientRect().right);
      const isShown = first && !node.parentElement.closest('.hidden-visually');
      if (isShown && (more.some((line) => line.top !== first.top) || first.right > edge)) broken.push(amount[0]);
    }
  }
  return broken;
}

async function look(page, name) {
  await picture(page, `company-${page.viewportSize().width}-${name}`, false);
  await fits(page, name, true);
  const broken = await page.evaluate(brokenAmounts);
  check(!broken.length, `${name} breaks ${broken.join(' ')}`);
}

async function administrator(width) {
  const page = await signIn(stage.urls[0], admin, width);
  const go = (address) => page.goto(`${stage.urls[0]}/ui/#/${address}`);
  await step(`${width}: the errors of both nodes`, page, async () => {
    await page.getByRole('row', { name: /^openai 2 2 .*529 overloaded/ }).waitFor();
    await see(page, '$111,564.68');
    await look(page, 'overview');
  });
  for (const [name, address] of [['spending', 'spending'], ['team', teamPage], ['statement', `usage/${encodeURIComponent(personOf(79))}`]]) {
    await step(`${width}: ${name}`, page, async () => {
      await go(address);
      await page.getByRole('cell', { name: '$111,564.68' }).first().waitFor();
      if (name === 'spending') await page.getByRole('button', { name: 'Agent', exact: true }).click();
      await look(page, name);
    });
  }
  await step(`${width}: teams are sorted`, page, async () => {
    await go('teams');
    await see(page, teamOf(3));
    for (const first of [79, 0]) {
      await page.getByRole('button', { name: 'This month' }).click();
      await page.locator('tbody tr:first-child').getByText(teamOf(first)).waitFor();
      await look(page, `teams-${first}`);
    }
    await accessible(page, 'teams');
  });
  for (const address of ['agents', 'teams']) {
    await step(`${width}: ${address} finds a surname`, page, async () => {
      await go(address);
      await page.getByRole('searchbox', { name: new RegExp(address) }).fill('SURNAME1999 first');
      const found = page.getByRole('region', { name: 'Matching people' }).getByRole('link', { name: personOf(1999) });
      await found.waitFor();
      await look(page, `search-${address}`);
      await found.click();
      await page.getByRole('button', { name: `Edit ${personOf(1999)}` }).waitFor();
      check(await page.getByRole('button', { name: /^Edit / }).count() === 1, 'the team shows other members');
    });
  }
  await page.context().close();
}

async function lead(width, key) {
  const page = await signIn(stage.gateways[0], key, width);
  await step(`${width}: a lead changes a budget`, page, async () => {
    await page.getByRole('button', { name: `Edit ${personOf(159)}` }).click();
    check(await page.getByRole('button', { name: /Change budget|Move|Remove|models/ }).count() === 0, "an administrator's button is shown");
    await page.getByRole('button', { name: 'Change own budget' }).click();
    await page.getByLabel('Budget, USD').fill(String(width));
    await page.getByRole('button', { name: 'Save budget' }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    check(clawd(asAdmin, 'budget', 'list', personOf(159)).includes(`$${width}.00`), 'the budget has not changed');
    await look(page, 'lead');
  });
  await step(`${width}: a lead adds a member`, page, async () => {
    await page.getByRole('button', { name: 'Add member' }).click();
    await page.getByLabel('Name', { exact: true }).fill(`newcomer-${width}`);
    await page.getByLabel('Budget, USD').fill('7');
    await page.getByRole('dialog').getByRole('button', { name: 'Add member' }).click();
    await page.getByRole('button', { name: /Download/ }).waitFor();
    check(clawd(asAdmin, 'budget', 'list', `newcomer-${width}`).includes('$7.00'), 'the member has no budget');
  });
  await page.context().close();
}

async function member(width, key) {
  const page = await signIn(stage.gateways[0], key, width);
  await step(`${width}: a member sees the own page`, page, async () => {
    await see(page, '$138,435.32');
    await see(page, 'it@example.com');
    check(await page.getByText('Not live').count() === 0, 'the page reports a fault');
    await look(page, 'member');
    await accessible(page, 'member');
    for (const link of await page.locator('nav li a').all()) {
      await page.goto(`${stage.gateways[0]}/ui/${await link.getAttribute('href')}`);
      await page.getByRole('heading', { level: 1, name: await link.textContent() }).waitFor();
    }
  });
  await page.context().close();
}

await run(async () => {
  await furnish();
  const leadKey = keyIn(clawd(asAdmin, 'team', 'key', personOf(79), '--lead'));
  const memberKey = keyIn(clawd(asAdmin, 'team', 'key', personOf(79)));
  for (const width of [1280, 390]) await member(width, memberKey);
  for (const gateway of stage.gateways) await post(`${gateway}/openai/v1/chat/completions`, memberKey, { model: 'gpt-5', messages: [] }, 529);
  for (const width of [1280, 390]) {
    await administrator(width);
    await lead(width, leadKey);
  }
});
