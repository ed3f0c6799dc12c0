// An operator finds a wrong limit on the first page, and turns enforcement off and on.
import { execFileSync } from 'node:child_process';
import { accessible, check, fits, open, picture, run, see, stage, step } from './browser.mjs';

const [node] = stage.urls;
const clawd = (...args) => execFileSync(stage.clawd, [...args, '--addr', node], { encoding: 'utf8' });
const consume = async (agent) => (await fetch(`${node}/v1/agents/${agent}/consume`, { method: 'POST' })).status;

await run(async () => {
  clawd('policy', 'set', 'free', '--match', 'customer:*', '--limit', 'tokens=1/month,name=allowance');
  for (let i = 0; i < 12; i++) await consume(`customer:${i % 3}`);
  const page = await open();

  await step('the first page names the cause and the limit', page, async () => {
    await page.goto(`${node}/ui/`);
    await see(page, 'budget: 9');
    await see(page, 'free/allowance');
    await accessible(page, 'the first page');
    await picture(page, 'refused');
  });

  await step('the page of an agent has its past denials', page, async () => {
    await page.getByRole('table', { name: 'Limits that deny calls' }).getByRole('link').click();
    const row = await page.getByRole('table', { name: 'Past denials' }).getByRole('row').last().innerText();
    check(/free\/allowance\s+budget\s+3/.test(row), row);
    await accessible(page, 'the page of an agent');
  });

  await step('every page says that enforcement is off', page, async () => {
    clawd('enforcement', 'off', 'free', '--for', '1h', '--reason', '<b>wrong</b> limit');
    await see(page, 'Enforcement is off');
    await see(page, '(<b>wrong</b> limit)');
    check(await consume('customer:0') === 200, 'a call is denied');
    // A chart learns its new width only after the event resize. It must not widen the page until then.
    await page.evaluate(() => {
      const { documentElement: root } = document;
      window.overflowAtResize = new Promise((resolve) => { addEventListener('resize', () => resolve(root.scrollWidth - root.clientWidth)); });
    });
    await page.setViewportSize({ width: 390, height: 800 });
    const overflow = await page.evaluate(() => window.overflowAtResize);
    check(overflow <= 0, `the page is ${overflow} pixels wider than the window until its chart is drawn again`);
    await fits(page, 'the notice', false);
    await picture(page, 'enforcement-off');
  });

  await step('its button turns enforcement on', page, async () => {
    await page.getByRole('button', { name: 'Turn on' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Turn on' }).click();
    await page.getByText('Enforcement is off', { exact: true }).waitFor({ state: 'detached' });
    check(await consume('customer:0') === 429, 'a call passes');
  });

  await step('a change takes bought credit only after a question', page, async () => {
    clawd('policy', 'set', 'welcome', '--match', 'buyer:*', '--limit', 'money=10,prepaid');
    clawd('consume', 'buyer:1', '--money', '10');
    clawd('budget', 'top-up', 'buyer:1', '20');
    const balance = async () => (await (await fetch(`${node}/v1/budgets?agent=buyer:1`)).json()).budgets[0].left;
    const question = page.getByRole('dialog', { name: 'Take credit from customers?' });
    const save = async () => {
      await page.getByRole('button', { name: 'Review and save' }).click();
      await page.getByRole('button', { name: 'Save changes' }).click();
      await question.getByText('The change takes $10.00 that 1 customer has bought').waitFor();
    };
    page.expected.push(/409/);
    await page.goto(`${node}/ui/#/policies/welcome`);
    await page.getByLabel('Amount', { exact: true }).fill('0');
    await save();
    await fits(page, 'the question', false);
    await picture(page, 'taken-credit');
    await question.getByRole('button', { name: 'Keep their credit' }).click();
    await see(page, 'the customers keep their credit');
    check(Number(await balance()) === 20, 'the credit was taken without consent');
    await save();
    await question.getByRole('button', { name: 'Take the credit' }).click();
    await see(page, 'Policy welcome saved');
    check(Number(await balance()) === 10, 'the change has no effect');
  });

  await step('a budget can be for each run', page, async () => {
    await page.goto(`${node}/ui/#/policies/free`);
    await page.getByRole('group', { name: 'Limit allowance' }).getByLabel('Period').selectOption('run');
    await page.getByRole('button', { name: 'Review and save' }).click();
    await page.getByRole('button', { name: 'Save changes' }).click();
    await see(page, 'Policy free saved');
    await page.goto(`${node}/ui/#/policies`);
    await see(page, /1 \w+ per run/);
  });
});
