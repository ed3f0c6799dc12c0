// An operator finds a mistake in the audit log, and undoes it.
import { execFileSync, spawnSync } from 'node:child_process';
import { accessible, check, fits, open, picture, run, see, stage, step } from './browser.mjs';

const [node] = stage.urls;
const clawd = (...args) => execFileSync(stage.clawd, [...args, '--addr', node], { stdio: 'pipe' }).toString();
const markup = '<img src=x onerror=alert(1)>';

await run(async () => {
  clawd('policy', 'set', 'free', '--match', 'customer:*', '--refill', '5000/1h');
  clawd('consume', 'customer:1', '5');
  clawd('policy', 'set', 'free', '--match', 'customer-*');
  clawd('pool', 'set', 'search', '--capacity', '100');
  clawd('pool', 'set', 'search', '--capacity', '200');
  clawd('policy', 'set', markup, '--refill', '5/1h');
  spawnSync(stage.clawd, ['pool', 'delete', 'missing', '--addr', node]);
  const page = await open();
  const rows = page.locator('tbody tr');
  const row = (text) => rows.filter({ hasText: text });
  const dialog = page.getByRole('dialog');
  const search = page.getByLabel('Search the audit log');

  await step('the log shows names as text, and can be searched', page, async () => {
    await page.goto(`${node}/ui/#/audit`);
    await see(page, `created ${markup}`);
    await search.fill('FREE');
    await row('pool').first().waitFor({ state: 'detached' });
    await row('match from customer:* to customer-*').waitFor();
    check(await rows.count() === 2, 'the search has found other entries');
    await search.fill('no such text');
    await see(page, 'No entry matches');
    await search.fill('');
    await page.getByRole('button', { name: 'Refused' }).click();
    await row('pools/missing').waitFor();
    check(await rows.count() === 1, 'the filter has left other entries');
    check(await rows.getByRole('button').count() === 0, 'a refused call can be undone');
    await page.getByRole('button', { name: 'All', exact: true }).click();
  });

  await step('an entry shows its object before and after', page, async () => {
    await row('match from').getByText('Before and after').click();
    await row('match from').getByRole('region').getByText('"match": "customer:*"').waitFor();
    await accessible(page, 'the audit log');
    await fits(page, 'the audit log');
    await picture(page, 'audit-objects');
  });

  await step('an object that has changed since is refused', page, async () => {
    page.expected.push(/409/);
    await row('created pool search').getByRole('button', { name: 'Undo' }).click();
    await dialog.getByText('has changed since').waitFor();
    check(await dialog.getByRole('button', { name: 'Undo change' }).isDisabled(), 'the dialog offers the undo');
    await dialog.getByRole('button', { name: 'Cancel' }).click();
  });

  await step('the undo shows a preview, and restores the pattern, also on a phone', page, async () => {
    await page.setViewportSize({ width: 390, height: 800 });
    await fits(page, 'the audit log on a phone');
    await row('match from').getByRole('button', { name: 'Undo' }).click();
    await dialog.getByText('match from customer-* to customer:*').waitFor();
    await dialog.getByText('1 agent that was active in the last hour gets the policy free').waitFor();
    check(clawd('policy', 'get', 'free').includes('customer-*'), 'the preview has changed the policy');
    await accessible(page, 'the dialog');
    await picture(page, 'audit-undo', false);
    await dialog.getByRole('button', { name: 'Undo change' }).click();
    await rows.first().getByText('match from customer-* to customer:*').waitFor();
    check(clawd('policy', 'get', 'free').includes('customer:*'), 'the policy has the wrong pattern');
  });
});
