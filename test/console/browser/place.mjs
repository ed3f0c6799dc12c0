// A user keeps their place and their input, sees what is stored, and finds the way back.
import assert from 'node:assert/strict';
import { api, ask, go, node, signedIn } from './admin.mjs';
import { fits, open, picture, run, see, step } from './browser.mjs';

await run(async () => {
  const page = await signedIn();
  const dialog = page.getByRole('dialog');
  const button = (name) => page.getByRole('button', { name, exact: true });
  const field = (label) => page.getByLabel(label, { exact: true });
  const focusIsOn = (tag) => page.waitForFunction((name) => document.activeElement.tagName === name, tag);
  // declines does something that must raise a question, and answers it with no.
  const declines = async (act) => {
    page.agrees = false;
    await Promise.all([page.waitForEvent('dialog'), act()]);
    await page.evaluate(() => {}); // The question blocks the page until it has its answer.
    page.agrees = true;
  };
  const rpm = { name: 'rpm', unit: 'requests', capacity: 30, refill_rate: 20, interval_seconds: 60 };
  await api('PUT /v1/policies/plan', { match: 'c:*', limits: [rpm] });

  await step('an edit is dropped only after a question', page, async () => {
    await go(page, 'policies');
    await page.getByRole('link', { name: 'plan' }).click();
    await field('Amount').waitFor();
    await focusIsOn('H1');
    await field('Amount').fill('21');
    await declines(() => page.getByRole('link', { name: 'Show its calls' }).click());
    await page.waitForURL(/policies\/plan$/);
    await button('JSON').click();
    assert.match(await field('JSON').inputValue(), /"refill_rate": 21/);
    await field('JSON').fill('{bad');
    await declines(() => button('Form').click());
    assert.equal(await field('JSON').inputValue(), '{bad');
    await go(page, 'agents/c:1');
    await button('Stop').click();
    await field('Reason').fill('a long story');
    await declines(() => page.mouse.click(5, 5));
    await declines(() => page.keyboard.press('Escape'));
    assert.equal(await field('Reason').inputValue(), 'a long story');
    await button('Stop agent').click();
    await see(page, 'none until it is resumed');
    await focusIsOn('H1');
  });

  await step('a period on the way changes no other setting, and a saved form keeps the focus on the page', page, async () => {
    await go(page, 'policies/plan');
    for (const period of ['month', 'run', 'hour']) await field('Period').selectOption(period);
    await button('Review and save').click();
    await button('Save changes').click();
    await focusIsOn('H1');
    assert.deepEqual((await api('GET /v1/policies/plan')).limits, [{ ...rpm, interval_seconds: 3600 }]);
    await page.getByText('Adaptive refill').click();
    await field('Pool').fill('search');
    await see(page, 'This needs a limit in tokens that refills.');
    await go(page, 'policies/new');
    for (const [name, fault] of [['plan', 'This name already exists.'], ['..', 'An address cannot contain this name.']]) {
      await field('Name').fill(name);
      await see(page, fault);
    }
  });

  await step('a customer who was given more follows its plan again', page, async () => {
    await go(page, 'agents/c:vip');
    for (const [amount, result, limits] of [['40', '40 requests per hour, in bursts of up to 60', { rpm: 60 }], ['20', '20 requests per hour, in bursts of up to 30', {}]]) {
      await button('Give more').click();
      await field('Requests per hour').fill(amount);
      await dialog.getByText(`Then: ${result}.`).waitFor();
      await button('Save amounts').click();
      await page.getByRole('region', { name: 'Policy' }).getByText(result).waitFor();
      assert.deepEqual((await api('GET /v1/agents/c:vip/policy')).limits ?? {}, limits);
    }
    await button('Assign policy').click();
    await field('Own burst of rpm').fill('60');
    await see(page, 'Allows 40 requests per hour, in bursts of up to 60.');
  });

  await step('values appear as they are stored, and a change reaches the list', page, async () => {
    const json = '{"id": 12345678901234567890, "price": 1.10, "b":1,"2":0}';
    await api('PUT /v1/kv/json', json);
    for (const by of [Number.MAX_SAFE_INTEGER, 2]) await api('POST /v1/kv/n/increment', { by });
    await go(page, 'store?key=json');
    assert.equal(await page.locator('.snippet').textContent(), json);
    await button('Edit').click();
    await field('Content').fill('{bad');
    await see(page, 'This is not valid JSON');
    await go(page, 'store?key=n');
    await page.locator('.big').getByText('9,007,199,254,740,993').waitFor();
    await button('+1').click();
    await page.getByRole('cell', { name: '9,007,199,254,740,994' }).waitFor();
  });

  await step('Back restores filters and periods, and Teams has the forecast of Spending', page, async () => {
    await api('PUT /v1/teams/lab', { budget: '9000/month' });
    await api('PUT /v1/teams/lab/members/ada', {});
    await api('POST /v1/usage', { event_id: 'e', agent: 'ada', model: 'm', input_tokens: 1, consume: true, cost: { amount: '15', currency: 'USD' } });
    const forecasts = [];
    for (const address of ['teams/lab', 'spending?team=lab']) {
      await go(page, address);
      await page.locator('.stack').waitFor();
      forecasts.push(await page.locator('.tile', { hasText: /forecast/i }).allInnerTexts());
    }
    assert.deepEqual(forecasts[0], forecasts[1]);
    await button('90 days').click();
    await page.locator('.tile', { hasText: 'Total' }).waitFor();
    await page.locator('[data-day]').last().click();
    await page.locator('.crumbs').getByRole('link', { name: 'Spending' }).click();
    await page.getByRole('button', { name: '90 days', pressed: true }).waitFor();
    await page.getByRole('navigation').getByRole('link', { name: 'Spending' }).click();
    await page.getByRole('button', { name: 'This month', pressed: true }).waitFor();
    assert.equal(await field('Team').inputValue(), '');
    await go(page, 'agents');
    await page.getByRole('searchbox').fill('ad');
    await page.getByRole('region', { name: 'Agents by name' }).getByRole('link', { name: 'ada' }).click();
    await see(page, 'Explanation');
    await page.goBack();
    assert.equal(await page.getByLabel('Search agents').inputValue(), 'ad');
  });

  await step('a team rejects an ambiguous budget, and the name of a member', page, async () => {
    page.expected.push(/409/);
    await go(page, 'teams');
    await button('New team').click();
    await field('Name').fill('ada');
    await field('Budget, USD').fill('1.500');
    await see(page, 'Write 1500 or 1.5000');
    await field('Budget, USD').fill('1500');
    await button('Create team').click();
    await see(page, 'is a policy or a member, and no team');
  });

  await step('a user overwrites a conflict once, also if a question follows', page, async () => {
    await go(page, 'teams/lab');
    await button('Change budget').click();
    await field('Budget, USD').fill('9500');
    await api('PUT /v1/teams/lab', { budget: '100/month' });
    for (const name of ['Save budget', 'Overwrite', 'Yes, save budget']) await button(name).click();
    await dialog.waitFor({ state: 'detached' });
    assert.equal((await api('GET /v1/teams/lab')).budget, '9500/month');
  });

  await step('a new key stays until the user agrees, and the audit log has its name', page, async () => {
    await go(page, 'access');
    await button('New key').click();
    await field('Role').selectOption('consumer');
    await field('Name').fill('checkout');
    await button('Create key').click();
    const key = await page.locator('[data-secret]').innerText();
    await declines(() => page.mouse.click(5, 5));
    await declines(() => button('Close').click());
    await button('Close').click();
    await api(`DELETE /v1/keys/${key.slice(4, 20)}`);
    await go(page, 'audit?search=checkout');
    for (const deed of ['POST keys', 'DELETE keys']) await see(page, deed);
  });

  await step('a phone shows why an agent was denied, and that it is stopped', page, async () => {
    await api('POST /v1/agents/c:2/consume');
    await api('POST /v1/agents/c:2/stop');
    await ask('POST /v1/agents/c:2/consume');
    await page.setViewportSize({ width: 390, height: 844 });
    for (const [address, text] of [['overview', 'main cause: stopped'], ['agents?prefix=c', 'stopped']]) {
      await go(page, address);
      await page.getByRole('row', { name: /c:2/ }).getByText(text).waitFor();
      await fits(page, address);
      await picture(page, `place-${address.split('?')[0]}`);
    }
  });

  const stranger = await open();
  await step('a key with curly quotes is refused in the form', stranger, async () => {
    stranger.expected.push(/401/);
    await stranger.goto(`${node}/ui/`);
    await stranger.getByLabel('API key').fill('“ock_…”');
    await stranger.getByRole('button', { name: 'Sign in' }).click();
    await see(stranger, 'The key is not valid');
  });
});
