// A small line chart of the samples. It shows the figures under the pointer, or else the newest ones.

import { WINDOW_MS } from '../cluster.js';
import { h, refresh, svg } from '../dom.js';
import { duration } from '../format.js';

/** @import {Figure, Sample} from '../wire.js' */

const [WIDTH, HEIGHT] = [300, 80];
/** A young cluster fills the chart with this much time, and then with more. */
const SPAN_MS_MIN = 60_000;
/** A line has a gap where samples are farther apart. */
const GAP_MS = 5000;

/**
 * @param {number} number
 * @returns {number} the next of 1, 2, 5, 10, 20 and so on
 */
function roundUp(number) {
  const power = 10 ** Math.floor(Math.log10(number));
  return power * ([1, 2, 5].find((step) => step * power >= number) ?? 10);
}

/**
 * @param {string} title
 * @param {(figure: number) => [string, string]} format returns the number and its unit
 * @param {[Figure, string][]} series each figure with its name
 * @returns {{element: HTMLElement, draw: (samples: Sample[]) => void}}
 */
export function chart(title, format, series) {
  const plot = svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title} over time` });
  const [legend, top, axis] = [h('div', { class: 'legend' }), h('span', { class: 'muted' }), h('div', { class: 'axis muted' })];
  const element = h('section', { class: 'card chart' }, h('div', { class: 'card-head' }, h('h2', {}, title)), legend, top, plot, axis);
  /** @type {Sample[]} */
  let shown = [];
  /** @type {number | null} The position of the pointer, from 0 to 1. */
  let pointer = null;

  const paint = () => {
    const endMs = shown.at(-1)?.time_ms ?? 0;
    const spanMs = Math.min(Math.max(endMs - (shown[0]?.time_ms ?? 0), SPAN_MS_MIN), WINDOW_MS);
    const max = roundUp(Math.max(1, ...shown.flatMap((sample) => series.map(([figure]) => sample[figure] ?? 0))));
    const x = (/** @type {number} */ ms) => (WIDTH * (1 - (endMs - ms) / spanMs)).toFixed(1);
    const pointedMs = endMs - (1 - (pointer ?? 1)) * spanMs;
    const pointed = shown.find((it) => it.time_ms >= pointedMs);

    const lines = series.map(([figure], index) => {
      let lastMs = -Infinity;
      const points = shown.filter((it) => typeof it[figure] === 'number' && (figure !== 'errors' || it.errors)).map((sample) => {
        const point = `${x(sample.time_ms)} ${(HEIGHT * (1 - (sample[figure] ?? 0) / max)).toFixed(1)}`;
        const isJoined = sample.time_ms - lastMs <= (figure === 'errors' ? 1500 : GAP_MS);
        lastMs = sample.time_ms;
        return isJoined ? `L${point}` : `M${point}h0`;
      });
      return svg('path', { class: `series-${index}`, d: points.join('') });
    });
    refresh(plot,
      svg('path', { class: 'grid', d: `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}M0 ${HEIGHT}H${WIDTH}` }), lines.reverse(),
      pointer !== null && pointed && svg('path', { class: 'pointer', d: `M${x(pointed.time_ms)} 0V${HEIGHT}` }));
    refresh(legend, series.map(([figure, name], index) => {
      // A second without requests has no latency, so the legend keeps a recent one.
      const value = shown.findLast((it) => typeof it[figure] === 'number' && pointed && it.time_ms <= pointed.time_ms
        && it.time_ms > pointed.time_ms - 2 * GAP_MS)?.[figure];
      const [number, unit] = typeof value === 'number' ? format(value) : ['–', ''];
      return h('div', { class: `series-${index}` }, h('strong', {}, number, h('small', {}, unit)), h('span', {}, name));
    }));
    refresh(top, format(max).join(' '));
    refresh(axis, h('span', {}, `${duration(spanMs)} ago`),
      h('span', {}, pointer !== null && pointed ? new Date(pointed.time_ms).toTimeString().slice(0, 8) : 'now'));
  };

  plot.onpointermove = plot.onpointerleave = (event) => {
    const { left, width } = plot.getBoundingClientRect();
    pointer = event.type === 'pointerleave' ? null : Math.min((event.clientX - left) / width, 1);
    paint();
  };
  return {
    element,
    draw(samples) {
      if (samples === shown && legend.hasChildNodes()) return;
      shown = samples;
      paint();
    },
  };
}
