// Chart of the demand and the forecast of a pool.
import { html } from './dom.js';
import { Chart } from './chart.js';
import { rate } from './format.js';

// DemandChart draws samples of a pool: {offered, admitted, forecast, bound, part}, or undefined for a missing sample.
export function DemandChart({ label, times, of, height = 230 }) {
  const values = (f) => of.map((p) => (p ? f(p) : null));
  return html`<${Chart} label=${label} times=${times} say=${rate} height=${height} band=${[1, 0]} series=${[
    { name: 'Forecast', colour: 4, dash: [6, 4], values: values((p) => p.forecast) },
    { name: 'Upper bound', colour: 5, width: 1, values: values((p) => p.bound) },
    { name: 'Demand', colour: 1, width: 2, values: values((p) => p.offered) },
    { name: 'Admitted', colour: 3, width: 2, values: values((p) => p.admitted) },
    { name: 'Share of this node', colour: 2, dash: [2, 3], values: values((p) => p.part) }]} />`;
}
