// The volume's problems, and plots of its requests, lags and size.

import {$, bytes, call, html, known, me, problems, report, svg} from './common.js';
import {project} from './project.js';

const SAMPLES = 150;

const samples = [];
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
const OPS = ['read', 'write', 'fsync'];

// Each has a title, a format, and its series by name: functions of a sample and the one before.
const grown = (op, get) => (...both) => {
  const [now, before] = both.map((s) => get(s.latency.find((l) => l.op === op)));
  return now >= before ? now - before : now;
};
const requests = (op) => grown(op, (l) => sum(l.buckets));
const lag = (field) => (s) => Math.max(0, ...s.branches.map((b) => b[field] ?? 0));
const PLOTS = [
  ['Requests a second', (n) => n.toFixed(0),
    OPS.map((op) => [op, (a, b) => 1000 * requests(op)(a, b) / (a.ms - b.ms)])],
  ['Mean latency', (ms) => `${ms.toFixed(2)} ms`,
    OPS.map((op) => [op, (a, b) => grown(op, (l) => l.sum_ns)(a, b) / requests(op)(a, b) / 1e6])],
  ['Largest lag', bytes, ['commit', 'apply', 'publish'].map((to) => [to, lag(`${to}_lag_bytes`)])],
  ['Size', bytes, [['all branches', (s) => s.size]]],
];

function plot([title, format, series]) {
  const times = samples.slice(1).map((s) => s.ms), span = times.at(-1) - times[0] || 1;
  const values = series.map(([, get]) => times.map((_, i) => get(samples[i + 1], samples[i])));
  const top = Math.max(0, ...values.flat().filter(Number.isFinite));
  const points = (all) => all.flatMap((v, i) =>
    Number.isFinite(v) ? [(times[i] - times[0]) / span, 1 - v / (top || 1)] : []);
  const last = (all) => Number.isFinite(all.at(-1)) ? format(all.at(-1)) : '–';
  return html('section', {}, html('h2', {}, title),
    html('div', {class: 'notes'}, `0 to ${format(top)}`, html('span', {}, `last ${Math.round(span / 1000)} s`)),
    svg('svg', {viewBox: '0 0 1 1', preserveAspectRatio: 'none'},
      ...values.map((all, i) => svg('polyline', {points: points(all), class: `s${i}`}))),
    html('div', {class: 'bar'},
      ...series.map(([name], i) => html('span', {class: `s${i}`}, `${name} ${last(values[i])}`))));
}

function reportProblems(status) {
  const {source, lag_seconds: lag} = status.follower ?? {};
  report('mount', status.mounted ? '' : 'This volume isn\'t mounted, so no Postgres server on it works.' +
    (me.volume ? ` To mount it: mount -t pagefs ${me.volume} DIRECTORY` : ''));
  report('follower', lag > 60 ? `This volume is ${Math.round(lag / 60)} min behind ${source}.` : '');
  report('status', (status.problems ?? []).map((p) => p.text).join('\n'));
}

export async function loadStatus() {
  try {
    const status = known.status = await call('status'), ms = Date.now();
    reportProblems(status);
    const {branches} = await call('cluster.status');
    const size = project.disk_bytes ?? sum(known.tree.sizes.map((s) => s.unique_bytes));
    if (samples.push({ms, latency: status.latency, branches, size}) > SAMPLES) samples.shift();
    $('#plots').replaceChildren(...PLOTS.map(plot));
  } catch (error) {
    samples.length = 0;
    $('#plots').replaceChildren(problems.tree ? '' : html('section', {}, `No plots: ${error.message}`));
  }
}
