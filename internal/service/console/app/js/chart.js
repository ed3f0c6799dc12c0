// Charts over time with uPlot, in the colours of the theme.
import { html, useEffect, useRef, useState } from './dom.js';
import uPlot from '../vendor/uplot.js';
import { clock, day, stretch } from './format.js';

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

// Chart draws series over times (ms). A series is {name, values, colour: 1..5, width, dash, fill, bars, heights}; heights replace the
// values in the drawing, for stacked bars. band is a pair of series numbers between which is coloured. say writes a value for the
// legend, axis for the axis. With step (ms), each value covers the time until the next. choose gets the number of a clicked time, and
// chosen is marked.
export function Chart({ label, times, series, band, say, axis = say, height = 210, min = 0, floor = 1, empty = 'Waiting for data…', step = 0, choose, chosen = -1 }) {
  const box = useRef(null);
  const plot = useRef(null);
  const [at, setAt] = useState(null);
  const hasBars = series.some((s) => s.bars);
  const data = [times.map((t) => (t + step / 2) / 1000), ...series.map((s) => s.heights || s.values)];
  const shape = series.map((s) => s.name + s.colour).join();
  const marked = useRef(chosen);
  marked.current = chosen;

  useEffect(() => {
    const el = box.current;
    const draw = () => {
      plot.current?.destroy();
      plot.current = new uPlot(options({ box: el, series, band, axis, height, min, floor, setAt, step, marked }), data, el);
    };
    draw();
    const size = new ResizeObserver(() => plot.current?.setSize({ width: el.clientWidth, height }));
    size.observe(box.current);
    addEventListener('clawd-theme', draw);
    return () => {
      size.disconnect();
      removeEventListener('clawd-theme', draw);
      plot.current.destroy();
      plot.current = null;
    };
  }, [shape, height, step, band?.join()]);
  useEffect(() => { plot.current?.setData(data); });

  const resting = chosen >= 0 ? chosen : times.length - 1;
  const i = at === null || at >= times.length ? resting : at;
  const value = (s) => (i >= 0 && s.values[i] !== null && s.values[i] !== undefined ? say(s.values[i]) : '–');
  const when = times.length > 0 && (step ? stretch(times[i], times[i] + step) : clock(times[i]));
  const summary = `${label}. ${when ? `At ${when}: ${series.map((s) => `${s.name} ${value(s)}`).join(', ')}.` : 'No data yet.'}`;
  const clicked = (e) => choose(plot.current.posToIdx(e.clientX - plot.current.over.getBoundingClientRect().left));
  return html`<div>
    <ul class="legend">${series.map((s) => html`<li><span class=${`swatch c${s.colour} ${s.area || s.bars ? 'band' : ''}`}></span>${s.name} <b>${value(s)}</b></li>`)}
      ${when && html`<li class="num">${at === null && !step ? 'latest sample' : when}</li>`}</ul>
    <div class=${`chart ${choose ? 'choosable' : ''}`} ref=${box} role="img" aria-label=${summary} onClick=${choose && clicked}>
      ${times.length < (hasBars ? 1 : 2) && html`<div class="waiting">${empty}</div>`}</div>
  </div>`;
}

const tickSeconds = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, ...[1, 2, 3, 6, 12].map((h) => h * 3600), ...[1, 2, 3, 7, 14].map((d) => d * 86400)];

// fewestBars keeps the bars of a young history narrow.
const fewestBars = 15;

// timeLabel writes a tick of the time axis, which is in seconds. Midnight gets its date.
function timeLabel(seconds) {
  const time = clock(seconds * 1000);
  if (time === '00:00:00') return day(seconds * 1000);
  return seconds % 60 ? time : time.slice(0, 5);
}

// mark shades the chosen step.
function mark(u, chosen, step) {
  if (chosen < 0 || chosen >= u.data[0].length) return;
  const [left, right] = [-1, 1].map((side) => u.valToPos(u.data[0][chosen] + (side * step) / 2000, 'x', true));
  u.ctx.save();
  u.ctx.fillStyle = colour('--band');
  u.ctx.fillRect(left, u.bbox.top, right - left, u.bbox.height);
  u.ctx.restore();
}

// labelsOf leaves out the ticks between whole numbers if they would repeat a label.
function labelsOf(ticks, say) {
  const labels = ticks.map((t) => say(t));
  const repeats = new Set(labels).size < labels.length;
  return labels.map((label, i) => (repeats && !Number.isInteger(ticks[i]) ? '' : label));
}

// besides returns the width of the axis labels.
function besides(_, values) {
  const widest = Math.max(0, ...(values || []).map((v) => v.length));
  return Math.ceil(widest * 6.8) + 10;
}

function options({ box, series, band, axis, height, min, floor, setAt, step, marked }) {
  const half = step / 2000;
  const aroundBars = (_, first, last) => [Math.min(first - half, last + half - fewestBars * 2 * half), last + half];
  const soft = colour('--soft');
  const grid = { stroke: colour('--grid'), width: 1 };
  const font = `12px ${colour('--sans')}`;
  return {
    width: box.clientWidth || 300,
    height,
    padding: [10, 26, 0, 0], // space for half of the last time label
    legend: { show: false },
    cursor: { y: false, points: series.some((s) => s.bars) ? { show: false } : { size: 7 }, drag: { x: false, y: false } },
    scales: {
      x: series.some((s) => s.bars) ? { time: true, range: aroundBars } : { time: true },
      y: { range: (_, low, high) => [Math.min(min, low ?? 0), Math.max(high ?? 0, floor) * 1.08] },
    },
    axes: [
      { stroke: soft, font, grid: { show: false }, ticks: { show: false }, size: 24, space: 76, incrs: tickSeconds.filter((s) => !step || s >= 60), values: (_, ticks) => ticks.map(timeLabel) },
      { stroke: soft, font, grid, ticks: { show: false }, size: besides, gap: 8, space: 36, values: (_, ticks) => labelsOf(ticks, axis) },
    ],
    series: [{}, ...series.map((s) => ({
      label: s.name,
      stroke: colour(`--series-${s.colour}`),
      width: s.bars ? 0 : s.width ?? 1.75,
      dash: s.dash,
      fill: s.bars ? colour(`--series-${s.colour}`) : s.fill && colour('--band'),
      points: { show: false },
      spanGaps: false,
      paths: s.bars ? uPlot.paths.bars({ size: [0.8, 48, 1] }) : undefined,
    }))],
    bands: band ? [{ series: [band[0] + 1, band[1] + 1], fill: colour('--band') }] : undefined,
    hooks: { setCursor: [(u) => setAt(u.cursor.idx ?? null)], drawClear: [(u) => mark(u, marked.current, step)] },
  };
}
