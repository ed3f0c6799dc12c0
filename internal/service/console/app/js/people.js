// @ts-check
// Finds the members of all teams by any part of their names.
import { html } from './dom.js';
import { all, query } from './api.js';
import { useLoad } from './load.js';
import { Card, Loaded } from './parts.js';
import { Table } from './table.js';

/** @typedef {{name: string, parent?: string, team?: boolean}} Policy */

/** @param {string} text */
const folded = (text) => text.normalize('NFD').replace(/\p{M}/gu, '').toLowerCase();

/**
 * matches returns a test for names that contain each word of a text, whatever their capitals and accents.
 * @param {string} text
 * @returns {(of: {name: string}) => boolean}
 */
export const matches = (text) => (of) => folded(text).split(/\s+/).every((word) => folded(of.name).includes(word));

/** @param {Policy} p */
const personCell = (p) => html`<a class="name breaks" href=${`#/teams/${encodeURIComponent(p.parent || '')}${query({ search: p.name })}`}>${p.name}</a>`;

/** @param {{text: string}} props */
export function People({ text }) {
  const load = useLoad((/** @type {AbortSignal} */ signal) => all('/v1/policies', 'policies', signal), []);
  return html`<${Loaded} of=${load} lines=${1}>${(/** @type {Policy[]} */ policies) => {
    const found = policies.filter((p) => p.parent && !p.team).filter(matches(text));
    return found.length > 0 && html`<${Card} flush title="People">
      <${Table} caption="Matching people" order=${text} rows=${found} rowKey=${(/** @type {Policy} */ p) => p.name} columns=${[
        { name: 'Person', cell: personCell },
        { name: 'Team', cell: (/** @type {Policy} */ p) => p.parent }]} /><//>`;
  }}<//>`;
}
