// A service with more customers than the console adds up by itself.
import { execFileSync } from 'node:child_process';
import { accessible, check, fits, open, picture, run, see, stage, step } from './browser.mjs';

const [node] = stage.urls;
const minute = 60000;

// bill gives each of some customers a call of one dollar.
async function bill(first, length) {
  const events = Array.from({ length }, (_, i) => ({ event_id: `e${first + i}`, agent: `customer:${first + i}`, model: 'm', output_tokens: 1, consume: true }));
  while (events.length) {
    const answer = await fetch(`${node}/v1/usage`, {
      method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ events: events.splice(0, 500) }),
    });
    check(answer.ok, await answer.text());
  }
}

await run(async () => {
  execFileSync(stage.clawd, ['price', 'set', 'm', '--input-per-million', '0', '--output-per-million', '1000000', '--addr', node]);
  const page = await open();
  await page.clock.install();
  const asked = [];
  page.on('request', (request) => asked.push(request.url()));
  const requestsOf = (pattern) => asked.filter((url) => pattern.test(url)).length;

  await step('the first page adds up 10,000 customers', page, async () => {
    await bill(0, 10000);
    await page.goto(`${node}/ui/`);
    await see(page, '$10,000.00');
  });

  await step('it leaves more customers alone', page, async () => {
    await bill(10000, 1);
    await page.goto('about:blank');
    asked.length = 0;
    await page.goto(`${node}/ui/`);
    await see(page, 'More than 10,000 agents have a bill');
    check(requestsOf(/v1\/budgets/) === 0, 'the page has scanned the budgets');
    await accessible(page, 'the first page');
    await picture(page, 'customers');
  });

  await step('a scan of a minute is repeated after 50 minutes', page, async () => {
    await page.route(/usage\/summary/, async (route) => {
      await page.clock.fastForward(minute);
      await route.continue();
    }, { times: 1 });
    await page.getByRole('button', { name: 'Show spending' }).click();
    await see(page, '$10,001.00');
    await see(page, 'Spending as of');
    await fits(page, 'the first page');
    await picture(page, 'customers-spending');
    await bill(10001, 1);
    asked.length = 0;
    await page.clock.fastForward(49 * minute);
    await page.waitForResponse(/v1\/traffic/);
    check(requestsOf(/usage\/summary/) === 0, 'the page has scanned again');
    await page.clock.fastForward(30 * minute);
    await see(page, '$10,002.00');
  });

  await step('the list reads the bills of the visible customers', page, async () => {
    asked.length = 0;
    await page.goto(`${node}/ui/#/agents?prefix=customer`);
    await page.getByRole('row', { name: /customer:1000 / }).getByText('$1.00').waitFor();
    check(requestsOf(/v1\/usage(?!\?limit=1$)/) === 0, 'the list has read all bills');
    check(requestsOf(/agents\/.*\/usage/) < 50, 'the list has read the bills of hidden rows');
  });
});
