// @ts-check
// What adaptive refill gains for a pool or a policy, on all nodes.
import { html } from './dom.js';
import { useChoice } from './place.js';
import { Chart } from './chart.js';
import { Card, Loaded } from './parts.js';
import { MissingNodes, RangeChoice, ranges, sinceText, useTraffic } from './traffic.js';
import { count, percent, plural, rate } from './format.js';

/** @param {{pool?: string, policy?: string}} props */
export function Gain({ pool, policy }) {
  const [chosen, choose] = useChoice('range', 'hour');
  const range = Object.hasOwn(ranges, chosen) ? chosen : 'hour';
  const load = useTraffic({ last: ranges[range].last, pool, policy }, ranges[range].every);
  return html`<${Card} title="What adaptive refill gains" hint="tokens per second, on all nodes" actions=${html`<${RangeChoice} value=${range} choose=${choose} />`}>
    <${Loaded} of=${load} lines=${5}>${(t) => html`<${View} t=${t} when=${ranges[range].text} />`}<//><//>`;
}

/**
 * @param {import('./traffic.js').Counts} total
 * @param {string} when
 */
function verdictOf(total, when) {
  if (!total.allowed && !total.denied) return `There were no calls ${when}.`;
  if (!total.gained_tokens) return `Estimate: the fixed rate would have admitted all of the ${plural(total.allowed_tokens, 'token')} that passed ${when}.`;
  return `Estimate: ${plural(total.gained_tokens, 'token')} passed ${when} that the fixed rate would have denied. `
    + `That is ${percent(total.gained_tokens / total.allowed_tokens)} of the ${count(total.allowed_tokens)} admitted tokens.`;
}

/** @param {{t: import('./traffic.js').Traffic, when: string}} props */
function View({ t, when }) {
  const whole = t.steps.slice(0, -1); // The running step would look like a drop.
  const perSecond = (tokens) => whole.map((step) => tokens(step) / t.step_seconds);
  return html`<${MissingNodes} of=${t} />
    <p><strong>${verdictOf(t.total, when)}</strong></p>
    <${Chart} label="Demand, admitted tokens and the fixed rate" times=${whole.map((step) => Date.parse(step.at))} step=${t.step_seconds * 1000} say=${rate} band=${[1, 2]}
      empty="The chart begins after two whole steps of time." series=${[
        { name: 'Demand', colour: 2, values: perSecond((s) => s.allowed_tokens + s.denied_tokens) },
        { name: 'Admitted', colour: 1, width: 2, values: perSecond((s) => s.allowed_tokens) },
        { name: 'At the fixed rate', colour: 5, dash: [6, 4], width: 2, values: perSecond((s) => s.allowed_tokens - s.gained_tokens) }]} />
    <p class="hint">The fixed rate is the amount that each agent's policy states. The dashed line shows how much of the admitted tokens it would have
      covered, and the shaded area is the gain. The demand includes calls that were repeated after a denial. ${sinceText(t)}</p>`;
}
