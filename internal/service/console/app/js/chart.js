// Line charts over time with uPlot, in the colours of the theme.
import { html, useEffect, useRef, useState } from './dom.js';
import uPlot from '../vendor/uplot.js';
import { clock } from './format.js';

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

// Chart draws series over times (ms). A series is {name, values, colour: 1..5, width, dash, fill}; band is a pair of series
// numbers between which is coloured. say writes a value for the legend, axis for the axis.
export function Chart({ label, times, series, band, say, axis = say, height = 210, min = 0, floor = 1, empty = 'Waiting for data…' }) {
  const box = useRef(null);
  const plot = useRef(null);
  const [at, setAt] = useState(null);
  const data = [times.map((t) => t / 1000), ...series.map((s) => s.values)];
  const shape = series.map((s) => s.name + s.colour).join();

  useEffect(() => {
    const el = box.current;
    const draw = () => {
      plot.current?.destroy();
      plot.current = new uPlot(options({ box: el, series, band, axis, height, min, floor, setAt }), data, el);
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
  }, [shape, height, band?.join()]);
  useEffect(() => { plot.current?.setData(data); });

  const i = at === null || at >= times.length ? times.length - 1 : at;
  const value = (s) => (i >= 0 && s.values[i] !== null && s.values[i] !== undefined ? say(s.values[i]) : '–');
  const summary = `${label}. ${times.length ? `At ${clock(times[i])}: ${series.map((s) => `${s.name} ${value(s)}`).join(', ')}.` : 'No data yet.'}`;
  return html`<div>
    <ul class="legend">${series.map((s) => html`<li><span class=${`swatch c${s.colour} ${s.area ? 'band' : ''}`}></span>${s.name} <b>${value(s)}</b></li>`)}
      ${times[i] && html`<li class="num">${at === null ? 'latest sample' : clock(times[i])}</li>`}</ul>
    <div class="chart" ref=${box} role="img" aria-label=${summary}>${times.length < 2 && html`<div class="waiting">${empty}</div>`}</div>
  </div>`;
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

function options({ box, series, band, axis, height, min, floor, setAt }) {
  const soft = colour('--soft');
  const grid = { stroke: colour('--grid'), width: 1 };
  const font = `12px ${colour('--sans')}`;
  return {
    width: box.clientWidth || 300,
    height,
    padding: [10, 26, 0, 0], // space for half of the last time label
    legend: { show: false },
    cursor: { y: false, points: { size: 7 }, drag: { x: false, y: false } },
    scales: {
      x: { time: true },
      y: { range: (_, low, high) => [Math.min(min, low ?? 0), Math.max(high ?? 0, floor) * 1.08] },
    },
    axes: [
      { stroke: soft, font, grid: { show: false }, ticks: { show: false }, size: 24, space: 76, incrs: [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600], values: (_, ticks) => ticks.map((t) => (t % 60 ? clock(t * 1000) : clock(t * 1000).slice(0, 5))) },
      { stroke: soft, font, grid, ticks: { show: false }, size: besides, gap: 8, space: 36, values: (_, ticks) => labelsOf(ticks, axis) },
    ],
    series: [{}, ...series.map((s) => ({
      label: s.name,
      stroke: colour(`--series-${s.colour}`),
      width: s.width ?? 1.75,
      dash: s.dash,
      fill: s.fill ? colour('--band') : undefined,
      points: { show: false },
      spanGaps: false,
      paths: s.bars ? uPlot.paths.bars({ size: [0.7, 40] }) : undefined,
    }))],
    bands: band ? [{ series: [band[0] + 1, band[1] + 1], fill: colour('--band') }] : undefined,
    hooks: { setCursor: [(u) => setAt(u.cursor.idx ?? null)] },
  };
}
