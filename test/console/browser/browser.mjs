// The browser and the checks that all walks share.
import { mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium } from 'playwright-core';

export const stage = JSON.parse(process.env.WALK);
const axe = createRequire(import.meta.url).resolve('axe-core/axe.min.js');
export const patience = 30000;
mkdirSync(stage.pictures, { recursive: true });

// Without a graphics card, Chromium would imitate one, which takes more time than the pages do.
const browser = await chromium.launch({ executablePath: stage.chromium, args: ['--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu'] });
const complaints = [];
let now = 'the beginning';
let passed = 0;

// open makes a browser of its own: no storage, a theme, a size. What it complains of fails the walk, but for answers that a step expects.
export async function open({ theme = 'light', width = 1320, height = 900 } = {}) {
  const context = await browser.newContext({ viewport: { width, height }, colorScheme: theme, acceptDownloads: true });
  const page = await context.newPage();
  page.setDefaultTimeout(patience);
  page.expected = [];
  page.agrees = true; // the answer to questions such as that about unsaved input
  page.on('dialog', (question) => (page.agrees ? question.accept() : question.dismiss()));
  page.on('pageerror', (err) => complaints.push(`${now}: ${err.stack}`));
  page.on('console', (m) => {
    if (m.type() !== 'error' && m.type() !== 'warning') return;
    const text = `${m.text()} ${m.location().url}`;
    if (!page.expected.some((e) => e.test(text))) complaints.push(`${now}: ${m.type()}: ${text}`);
  });
  return page;
}

export async function step(name, page, act) {
  now = name;
  const began = Date.now();
  try {
    await act();
  } catch (err) {
    await page?.screenshot({ path: `${stage.pictures}/failed.png` }).catch(() => {});
    throw new Error(`${name}: ${err.message}`, { cause: err });
  }
  if (complaints.length) throw new Error(`${name}: the browser complains:\n${complaints.splice(0).join('\n')}`);
  passed++;
  console.log(`ok ${String(passed).padStart(2)} ${name} (${Date.now() - began} ms)`);
}

export function check(truth, text) { if (!truth) throw new Error(text); }

export const see = (page, text) => page.getByText(text).first().waitFor();

export const picture = (page, name, whole = true) => page.screenshot({ path: `${stage.pictures}/${name}.png`, fullPage: whole, animations: 'disabled' });

// accessible runs axe. Its colour rule is measured on what is painted, in whichever theme the page is.
export async function accessible(page, where) {
  // The page's own policy lets no script in but its own; the test's comes over the browser's wire.
  if (!(await page.evaluate(() => Boolean(window.axe)))) await page.evaluate(await axeSource());
  const result = await page.evaluate(async () => {
    // A notice that is still fading in has no contrast yet, so axe gets the page at rest.
    const atRest = new CSSStyleSheet();
    atRest.replaceSync('* { animation-duration: 0s !important; transition: none !important; }');
    document.adoptedStyleSheets = [atRest];
    const found = await window.axe.run(document, { resultTypes: ['violations'], rules: { region: { enabled: true } } });
    document.adoptedStyleSheets = [];
    return found;
  });
  const serious = result.violations.filter((v) => v.impact === 'serious' || v.impact === 'critical');
  check(serious.length === 0, `${where}: ${serious.map((v) => `${v.id}: ${v.nodes.map((n) => `${n.target.join(' ')} (${n.failureSummary?.split('\n').slice(1, 2).join('').trim()})`).join('; ')}`).join('\n')}`);
}

let source = null;
async function axeSource() {
  source ??= (await import('node:fs')).readFileSync(axe, 'utf8');
  return source;
}

// fits: nothing is wider than the window, and no text leaves its cell. The long walk has the typeface for which the tables are laid out,
// so it also checks that no table hides a column beyond its edge.
export async function fits(page, where, allColumns = !stage.short) {
  const over = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
  check(over <= 0, `${where} is ${over} pixels wider than the window`);
  const tooNarrow = (selector) => page.evaluate((s) => [...document.querySelectorAll(s)]
    .filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => e.innerText.slice(0, 60)), selector);
  const cut = await tooNarrow(allColumns ? '.scroll td, .scroll' : '.scroll td');
  check(cut.length === 0, `${where} has no room for: ${cut.join('; ')}`);
}

export async function run(walk) {
  try {
    await walk();
    console.log(`${passed} passed, 0 failed`);
  } catch (err) {
    console.error(`not ok: ${err.message}`);
    process.exitCode = 1;
  } finally {
    await browser.close();
  }
}
