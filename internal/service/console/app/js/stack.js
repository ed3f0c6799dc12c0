// A chart of amounts by day, stacked by the leading items of a ranking.
import { html, useState } from './dom.js';
import { money } from './format.js';
import { addDays, dayAddress, dayName } from './spending.js';

// ticksTo returns round amounts from 0 to at least the highest one.
export function ticksTo(highest) {
  const power = 10 ** Math.floor(Math.log10(highest / 4));
  const step = Math.max([1, 2, 5, 10].find((n) => n * power * 5 >= highest) * power, 1e-9);
  return Array.from({ length: Math.ceil(highest / step) + 1 }, (_, i) => i * step);
}

// Stack draws a summary. length is the number of days on the axis, which can reach beyond the summary. The legend has the amounts of
// the period, or of the day that the pointer or the arrow keys select. A click opens the day, with the team and the provider of filter.
export function Stack({ s, layers, length, label, filter }) {
  const [at, setAt] = useState(null);
  const ticks = ticksTo(Math.max(...s.daily.map(Number)));
  const part = (amount) => `${(Number(amount) / ticks.at(-1)) * 100}%`;
  const days = Array.from({ length: Math.max(length, s.daily.length) }, (_, d) => addDays(s.from, d));
  const every = Math.ceil(days.length / 7);
  const day = at !== null && at < s.daily.length ? at : null;
  const open = (d) => {
    if (d < s.daily.length) location.hash = dayAddress(days[d], { ...filter, zone: s.zone });
  };
  const nameOf = (l) => (l.nameOn?.[day] ? `Largest of this day: ${l.nameOn[day]}` : l.name);
  const move = (e) => {
    if (e.key === 'Enter' && day !== null) open(day);
    const step = { ArrowLeft: -1, ArrowRight: 1 }[e.key];
    if (step) setAt(Math.max(0, Math.min(s.daily.length - 1, (day ?? s.daily.length) + step)));
  };
  return html`<div>
    <ul class="legend" aria-live="polite">
      ${layers.map((l) => html`<li class=${l.nameOn?.[day] === null ? 'absent' : ''}><span class=${`swatch band c${l.colour}`}></span>${nameOf(l)} <b>${money(day === null ? l.total : l.daily[day], s.currency)}</b></li>`)}</ul>
    <p class="stack-day hint num">${day === null ? 'Click a day to see its teams, people and models.' : `${dayName(days[day])}: ${money(s.daily[day], s.currency)}`}</p>
    <div class="stack" role="img" tabindex="0" aria-label=${`${label}. The arrow keys select a day, and Enter opens it.`} onKeyDown=${move} onBlur=${() => setAt(null)} onPointerLeave=${() => setAt(null)}>
      <div class="ticks">${ticks.map((t) => html`<span><i>${money(t, s.currency, Math.max(0, -Math.floor(Math.log10(ticks[1]))))}</i></span>`)}</div>
      <div class="days">${days.map((name, d) => html`<div class=${`day ${day === d ? 'on' : ''}`} data-day=${name} onClick=${() => open(d)}
          onPointerEnter=${(e) => e.pointerType !== 'touch' && setAt(d)}>
        ${d < s.daily.length && layers.map((l) => html`<span class=${`c${l.colour}`} style=${{ '--part': part(l.daily[d]) }}></span>`)}
        ${d % every === 0 && d < days.length - every / 2 && html`<i class=${(d / every) % 2 ? 'hide-narrow' : ''}>${dayName(name)}</i>`}</div>`)}</div>
    </div></div>`;
}
