// @ts-check
// The history of calls: loading it, choosing its time, and saying what it lacks.
import { html } from './dom.js';
import { useLoad } from './load.js';
import { get, query } from './api.js';
import { Notice, Segments } from './parts.js';
import { minute } from './format.js';

/**
 * @typedef {{allowed: number, denied: number, allowed_tokens: number, denied_tokens: number, gained_tokens: number}} Counts
 * @typedef {{from: string, to: string, since: string, step_seconds: number, total: Counts, steps: (Counts & {at: string})[],
 *   policies: (Counts & {kind: string, name?: string})[], agents: {agent: string, denied: number, estimated?: boolean, limit?: string, cause: string}[],
 *   causes?: Record<string, number>, agents_since?: string, missing: {node: string, reason: string}[]}} Traffic
 */

// every is the pause between two requests, in ms.
export const ranges = {
  hour: { name: 'Hour', last: '1h', text: 'in the last hour', every: 5000 },
  day: { name: 'Day', last: '24h', text: 'in the last 24 hours', every: 30000 },
  week: { name: 'Week', last: '7d', text: 'in the last 7 days', every: 60000 },
  month: { name: 'Month', last: '30d', text: 'in the last 30 days', every: 60000 },
};

export const RangeChoice = ({ value, choose }) => html`<${Segments} label="Time" value=${value} choose=${choose}
  options=${Object.entries(ranges).map(([id, range]) => [id, range.name])} />`;

/**
 * useTraffic loads a part of the history. The filter inline may be empty, for the limits without a name.
 * @param {{last?: string, from?: string, to?: string, policy?: string, inline?: string, pool?: string, policies?: number, agents?: number} | null} values
 * @param {number} every
 */
export function useTraffic(values, every) {
  const address = values && `/v1/traffic${query(values)}${values.inline === '' ? '&inline=' : ''}`;
  return useLoad(async (signal) => (address ? get(address, { signal }) : null), [address], { every });
}

const stepNames = { 60: 'minute', 600: '10 minutes', 3600: 'hour', 14400: '4 hours' };

/** @param {Traffic} t */
export const stepName = (t) => stepNames[t.step_seconds] || `${t.step_seconds} seconds`;

/**
 * sinceText says when the history begins, if that is within its time.
 * @param {Traffic} t
 */
export const sinceText = (t) => (Date.parse(t.since) - Date.parse(t.from) > t.step_seconds * 1000 ? `The history begins at ${minute(t.since)}.` : '');

const reasons = {
  no_answer: 'Nodes that did not answer', edge: 'Edge nodes, which keep no history', removed: 'Nodes that have left the cluster',
  incomplete: 'Nodes that could not write or read all of their history',
};

// A hundred edge nodes would fill the page.
const mostNames = 8;

/** @param {{of: Traffic}} props */
export function MissingNodes({ of }) {
  if (!of.missing.length) return null;
  const lines = [...new Set(of.missing.map((m) => m.reason))].map((reason) => {
    const nodes = of.missing.filter((m) => m.reason === reason);
    const more = nodes.length > mostNames ? `, and ${nodes.length - mostNames} more` : '';
    return `${reasons[reason] || reason}: ${nodes.slice(0, mostNames).map((m) => m.node).join(', ')}${more}. `;
  });
  return html`<${Notice} tone="warn" title="The calls of some nodes are missing">${lines}<//>`;
}
