// Run by inputs_test.go: what users type into forms, and what spreadsheets read from exports.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { number, parsed, whole } from '../../../internal/service/console/app/js/checks.js';
import { csv } from '../../../internal/service/console/app/js/csv.js';
import { decimal, money, nanos, price } from '../../../internal/service/console/app/js/format.js';
import { layersOf } from '../../../internal/service/console/app/js/layers.js';
import { changesOfPolicy } from '../../../internal/service/console/app/js/changes.js';
import { limitsOf, methodsOf, sentenceOf, units, withAmount, withLimits, withPeriod, withUnit } from '../../../internal/service/console/app/js/sentences.js';

test('numbers are read as on the command line', () => {
  for (const [text, want] of [['010', 10], [' 5 ', 5], ['1_000', 1000], ['1e3', 1000], ['.5', 0.5], ['-2', -2], ['2.50', 2.5], ['', undefined], ['\u00a07\n', 7]]) {
    assert.equal(parsed(text), want, text);
  }
  for (const text of ['1,000', '1.000', '1 000', '1.000,5', "1'000"]) {
    assert.match(whole(parsed(text)), /without separators/, text);
  }
  for (const text of ['ten', '0x10', '1__0', 'NaN', 'Infinity', '1e999']) assert.equal(number(parsed(text)), 'Enter a number.', text);
  assert.equal(whole(parsed('1.5')), 'Must be a whole number.');
});

test('names stay text in a spreadsheet', () => {
  const lines = csv(['agent', 'n'], [['=1+1', 1], ['-1+1', -5], ['-2+3+cmd', 0], ['@a', 1], ['＝x', 1], ['-1.5', 2], ['zoë, "a"', 3]]).split('\r\n');
  assert.deepEqual(lines, ['\ufeffagent,n', "'=1+1,1", "'-1+1,-5", "'-2+3+cmd,0", "'@a,1", "'＝x,1", '-1.5,2', '"zoë, ""a""",3', '']);
});

test('money has its currency and sensible digits, and is never rounded to nothing', () => {
  for (const [args, want] of [
    [['104.58416765', 'USD'], '$104.58'], [['1234567.995', 'EUR'], '€1,234,568.00'], [['0.0075', 'CHF'], '0.0075 CHF'], [['0.5'], '0.50'],
    [['0', 'USD'], '$0.00'], [['-2.345', 'USD'], '−$2.35'], [['0.00000001', 'USD'], '< $0.0001'], [['0.004', 'USD', 2], '< $0.01'],
    [['0.5', 'USD', 4], '$0.5000'], [[1500, 'USD', 0], '$1,500'], [[0, 'USD', 0], '$0'], [[undefined], '–'],
  ]) assert.equal(money(...args), want);
  assert.equal(price('0.000000125'), '0.000000125');
  assert.equal(decimal(nanos('999999999.999999999') + nanos('-0.000000009')), '999999999.99999999');
  assert.equal(decimal(nanos('100')), '100');
});

test('the layer of the others never has the largest item of a day', () => {
  const steady = [...'abcde'].map((name) => ({ name, amount: '20', daily: ['10', '10'] }));
  const items = [...steady, { name: 'f', amount: '16', daily: ['1', '15'] }];
  const rest = (s, ranking) => layersOf(s, ranking, (i) => i.name).slice(steady.length).map((l) => [l.name, ...l.daily]);
  assert.deepEqual(rest({ total: '116', daily: ['51', '65'] }, { items }), [['f', '1', '15']]);
  const leaders = [{ name: 'g', amount: '12' }, { name: 'f', amount: '15' }];
  assert.deepEqual(rest({ total: '128', daily: ['63', '65'] }, { items, day_leaders: leaders }),
    [['Largest of a day: f and 1 more', '12', '15'], ['Others', '1', '0']]);
});

test('a policy is the same after a trip through its list of limits', () => {
  const rate = { name: 'rate', unit: 'requests', capacity: 5, interval_seconds: 60 };
  for (const p of [
    { capacity: 5, refill_rate: 1, interval_seconds: 2, warn_at: [0.5] }, { capacity: 5, window: { unit: 'day' }, rollover: 2 }, { parent: 'team' },
    { algorithm: 'sliding-window', limits: [rate] }, { algorithm: 'token-bucket', limits: [{ ...rate, algorithm: 'fixed-window' }] },
    { capacity: 9, interval_seconds: 1, algorithm: 'fixed-window', limits: [rate, { ...rate, name: 'b', algorithm: 'fixed-window' }] },
    { refill_rate: 1, interval_seconds: 1, limits: [{ name: 'capacity', unit: 'tokens', capacity: 0 }] },
  ]) assert.deepEqual(withLimits(p, limitsOf(p)), p);
});

test('an edit of one limit leaves the sentences of the others, and is named in the preview', () => {
  let seed = 1;
  const draw = (list) => { seed = (seed * 48271) % 2147483647; return list[seed % list.length]; };
  const sentences = (p) => Object.fromEntries(limitsOf(p).map((l) => [l.name, sentenceOf(l)]));
  let p = {
    capacity: 9, interval_seconds: 60, algorithm: 'sliding-window',
    limits: [{ name: 'a', unit: 'requests', capacity: 5, interval_seconds: 60 }, { name: 'b', unit: 'money', capacity: '2', window: { unit: 'day' } }],
  };
  for (let round = 0; round < 5000; round++) {
    const l = draw(limitsOf(p));
    const period = draw(['second', 'hour', 'week', 'month', 'other', ...(l.name === 'capacity' ? [] : ['run', 'prepaid'])]);
    const next = draw([
      withAmount(l, draw([0, 1, 120]), draw([undefined, 7])),
      l.unit === 'concurrency' ? l : withPeriod(l, period, draw([undefined, ...methodsOf(period)])),
      l.name === 'capacity' ? l : withUnit(l, draw(Object.keys(units))),
    ]);
    const edited = withLimits(p, limitsOf(p).map((other) => (other.name === l.name ? next : other)));
    assert.deepEqual(sentences(edited), { ...sentences(p), [l.name]: sentenceOf(next) }, JSON.stringify([p, edited]));
    const said = changesOfPolicy(p, edited, { fields: [], terms: [] });
    assert.equal(said.some((s) => s.startsWith(`Allows ${sentenceOf(next)}.`)), sentenceOf(next) !== sentenceOf(l), said.join(' '));
    p = edited;
  }
});
