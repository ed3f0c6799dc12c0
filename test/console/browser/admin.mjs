// An administrator of one node, who uses both the API and the console.
import { execFileSync } from 'node:child_process';
import { check, open, stage } from './browser.mjs';

export const [node] = stage.urls;
const key = JSON.parse(execFileSync(stage.clawd, ['key', 'create', '--role', 'admin', '-o', 'json', '--addr', node], { encoding: 'utf8' })).key;

// ask sends a request such as "PUT /v1/kv/a". A body that is a text is sent as it is.
export function ask(request, body) {
  const [method, path] = request.split(' ');
  return fetch(node + path, {
    method, headers: { Authorization: `Bearer ${key}`, 'Content-Type': 'application/json' }, body: typeof body === 'string' ? body : JSON.stringify(body),
  });
}

// api is ask for a request that must succeed. It returns the JSON of the answer.
export async function api(request, body) {
  const answer = await ask(request, body);
  const text = await answer.text();
  check(answer.ok, `${request}: ${answer.status} ${text}`);
  return text && JSON.parse(text);
}

export async function signedIn() {
  const page = await open();
  await page.emulateMedia({ reducedMotion: 'reduce' }); // A click waits until its button has stopped moving.
  await page.addInitScript((secret) => sessionStorage.getItem('clawd-key') ?? sessionStorage.setItem('clawd-key', secret), key);
  await page.goto(`${node}/ui/#/none`);
  return page;
}

// go opens an address as a new page, also if the browser shows that page already.
export async function go(page, address) {
  await page.evaluate(() => { location.hash = '#/none'; });
  await page.getByText('Page not found').waitFor();
  await page.evaluate((hash) => { location.hash = hash; }, `#/${address}`);
}
