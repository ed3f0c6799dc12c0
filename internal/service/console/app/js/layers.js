// @ts-check
// The layers of a chart of amounts by day.
import { decimal, nanos } from './format.js';

/**
 * @typedef {{name: string, amount: string}} Leader
 * @typedef {{items: (Leader & {daily: string[]})[], day_leaders?: Leader[]}} Ranking
 * @typedef {{name: string, nameOn?: (string | null)[], colour: number, total: string, daily: string[]}} Layer
 * @typedef {(item: Leader) => string} Namer
 */

const colours = [1, 2, 3, 4, 6];
const otherColour = 5;
const peakColour = 7;

// mostLayers is the length of a ranking that a chart shows without a layer for the others.
export const mostLayers = colours.length + 1;

/** @param {string[]} amounts */
const sum = (amounts) => amounts.reduce((total, a) => total + nanos(a), 0n);

// peaksOf returns the layer with the largest item of each day on which that item is not among those shown. nameOn has its name by day.
/** @type {(leaders: Leader[], shown: Leader[], nameOf: Namer) => Layer} */
function peaksOf(leaders, shown, nameOf) {
  const peaks = leaders.map((l) => (Number(l.amount) > 0 && !shown.some((i) => i.name === l.name) ? l : null));
  const names = [...new Set(peaks.filter((l) => l !== null).sort((a, b) => Number(b.amount) - Number(a.amount)).map(nameOf))];
  const daily = peaks.map((l) => l?.amount ?? '0');
  const name = `Largest of a day: ${names[0]}${names.length > 1 ? ` and ${names.length - 1} more` : ''}`;
  return { name, nameOn: peaks.map((l) => l && nameOf(l)), colour: peakColour, total: decimal(sum(daily)), daily };
}

// layersOf returns the leaders of a ranking of mostLayers items, and the rest as one layer that never has the largest item of a day.
/** @type {(s: {total: string, daily: string[]}, ranking: Ranking, nameOf: Namer) => Layer[]} */
export function layersOf(s, ranking, nameOf) {
  const shown = ranking.items.filter((i) => Number(i.amount) > 0).slice(0, ranking.day_leaders ? colours.length : mostLayers);
  const layers = shown.map((i, n) => ({ name: nameOf(i), colour: colours[n] ?? peakColour, total: i.amount, daily: i.daily }));
  if (ranking.day_leaders) layers.push(peaksOf(ranking.day_leaders, shown, nameOf));
  /** @type {(total: string, part: (layer: Layer) => string) => string} */
  const rest = (total, part) => decimal(nanos(total) - sum(layers.map(part)));
  const others = { name: 'Others', colour: otherColour, total: rest(s.total, (l) => l.total), daily: s.daily.map((a, d) => rest(a, (l) => l.daily[d])) };
  return [...layers, others].filter((l) => Number(l.total) > 0);
}
