// The page of `pagefs web` and of pagefs-gateway: branches, snapshots, transactions and plots.

import {$, askFor, button, bytes, call, cell, date, html, labeled, may, me, problems, readable, repeat, report,
  send, svg, volume} from './common.js';
import {createDatabase, drawDatabases, isDatabase, loadDatabases} from './databases.js';
import {loadProject, project} from './project.js';
import {openTransaction, wayBack} from './transaction.js';

const SAMPLES = 150;
const TRANSACTIONS_MAX = 200;

// A token that is limited to a subtree learns nothing about the volume as a whole.
const mayReadLog = () => may('history') && !me.subtree;

// ---- dialogs ----

const CHANGES = {
  create: ['', ({name, point, expires}) => call('branch.create', {name, from: point, expires_ns: expires})
    .then((made) => `Created branch ${readable(name)} from ${readable(made.parent ?? point)} at ${made.fork}.`)],
  reset: ['Its present state is kept under another name.', ({name, point}) => call('branch.reset', {name, to: point})
    .then((answer) => answer.text ?? `Reset branch ${readable(name)}.`)],
  delete: ['Its data and its history are gone for good.', ({name}) => call('branch.delete', {name})
    .then(() => `Deleted branch ${readable(name)}.`)],
};

// The point that a typed one stands for. Two names may read the same, so the offered one comes first.
function storedPoint(typed, offered) {
  const name = [offered, ...tree.branches.map((b) => b.name)]
    .find((one) => one && `${typed}@`.startsWith(`${readable(one)}@`));
  return name ? name + typed.slice(readable(name).length) : typed;
}

function change(verb, name, point) {
  const [effect, perform] = CHANGES[verb];
  askFor(verb, {title: readable(name) || 'a branch', effect, name, point: readable(point)}, async (given) => {
    const said = await perform({...given, point: storedPoint(given.point, point),
      name: me.gateway ? given.name : given.name.replaceAll('/', '%2F')});
    await loadTree();
    return said;
  });
}

// A gateway shows no files, and `pagefs web` has no databases.
const uses = (point) => me.gateway ? button('Database', () => createDatabase(point), !point || !may('create'))
  : button('Files', () => look(point), !point);

async function look(point, names = []) {
  const path = `${point}:/${names.join('/')}`, rows = [];
  if (names.length) rows.push([cell('', button('..', () => look(point, names.slice(0, -1))))]);
  try {
    for (const line of (await call('ls', {path})).text.split('\n').filter(Boolean)) {
      const [mode, , owner, , size, time, name] = line.split('\t');
      rows.push([
        cell('', mode[0] === 'd' ? button(`${name}/`, () => look(point, [...names, name])) : name),
        cell('notes', mode), cell('', owner), cell('number', bytes(+size)),
        cell('', date(Date.parse(time) * 1e6))]);
    }
  } catch (error) {
    rows.push([html('td', {colspan: 5}, html('p', {class: 'bad'}, error.message))]);
  }
  $('#look h2').textContent = readable(point) + path.slice(point.length);
  $('#files').replaceChildren(...rows.map((cells) => html('tr', {}, ...cells)));
  if (!$('#look').open) $('#look').showModal();
}

// ---- transactions ----

let log = {transactions: []}; // of one branch

function deeds(t) {
  const name = (...parts) => parts.filter(Boolean).join('.');
  const rows = (t.tables ?? []).flatMap((of) => ['deleted', 'updated', 'inserted'].filter((kind) => of[kind])
    .map((kind) => `${of[kind].toLocaleString()} ${kind} in ${name(of.schema, of.table) || 'a table'}`));
  const ddl = (t.ddl ?? []).map((d) => `${`${d.kind} ${d.object}`.toUpperCase()} ${name(d.schema, d.name)}`);
  return [...ddl, ...rows].join(', ') || 'Only catalogs';
}
const loses = (t) => t.deleted > 0 || (t.ddl ?? []).some((d) => ['drop', 'truncate'].includes(d.kind));
const branchBefore = (t) => () => change('create', `before-${t.xid}`, t.before);

// Those that remove something are red, and lie on top.
const marks = (x) => log.transactions.filter((t) => x(t.time_ns) !== '0%').sort((a, b) => loses(a) - loses(b))
  .map((t) => Object.assign(
    svg('rect', {x: x(t.time_ns), y: '15%', width: 6, height: '70%', class: `mark ${loses(t) ? 'bad' : 's0'}`},
      svg('title', {}, `${date(t.time_ns)}: ${deeds(t)}\nClick to branch from just before it.`)),
    {onclick: branchBefore(t)}));

function drawLog(note) {
  $('#log').hidden = false;
  $('#log h2').textContent = `Transactions in ${readable(log.branch)}`;
  $('#log [role=status]').textContent = note;
  $('#transactions').replaceChildren(...log.transactions.map((t) => html('tr', {},
    cell('', `${t.xid}`), cell('', date(t.time_ns)), cell('', t.database ?? ''),
    html('td', {class: loses(t) ? 'what bad' : 'what', title: deeds(t)}, deeds(t)),
    cell('command', wayBack(log.branch, t)),
    cell('actions', button('Show rows', () => openTransaction(log.branch, t)),
      button('Branch before', branchBefore(t))))).reverse());
}

// This reads all WAL of that time, so it isn't repeated unasked. A mount, which is what gives
// samples, answers other requests meanwhile.
async function loadLog(branch) {
  const mine = log = {branch, transactions: []};
  let note;
  drawLog('Reading the WAL…');
  try {
    const answer = await (samples.length ? send : call)('pg.log',
      {until: branch, since_ns: (Date.now() - $('#hours').value * 3600e3) * 1e6, min_rows: +$('#least').value,
        or_ddl: true});
    const transactions = mine.transactions = answer.transactions.slice(-TRANSACTIONS_MAX);
    const more = transactions.length < answer.transactions.length;
    note = more ? `The last ${transactions.length}; pagefs pg log lists all.` : transactions.length ? '' : 'None.';
  } catch (error) {
    note = error.message;
  }
  if (log !== mine) return;
  drawLog(note);
  drawTree();
}

// ---- the tree ----

let tree = {branches: [], snapshots: [], sizes: []};
let servers = {list: []};
const begin = (branch) => branch.fork_ns ?? branch.created_ns;

// A reset keeps the old branch while that has children, and builds the new one under another name.
// Only the name tells if an older version has made the branch, and recorded no purpose.
const formerName = (b) => b.purpose === 'kept'
  ? tree.branches.find((other) => other.line_id === b.line_id && other.name && other.purpose !== 'kept')?.name
  : b.name.match(/^(.*)-\d{8}T\d{6}(-\d+)?$/)?.[1];
const successor = (b) => b.expires_ns && b.name && !isDatabase(b.name) && formerName(b);
const isTemporary = (b) => b.listed === false || /^pagefs-temp-[0-9a-f]{16}$/.test(b.name);
const isRetired = (b) => me.gateway && (isDatabase(successor(b)) || isTemporary(b));

// Without these, their children are shown below the branch that has the name now.
function withoutRetired() {
  const byId = new Map(tree.branches.map((b) => [b.id, b])), byName = new Map(tree.branches.map((b) => [b.name, b]));
  const parents = new Map(tree.branches.map((b) => [b.id, b.parent_id]));
  const isBelow = (id, top) => id && (id === top || isBelow(parents.get(id), top));
  return tree.branches.filter((b) => !isRetired(b)).map((b) => {
    for (let parent; (parent = byId.get(parents.get(b.id))) && isRetired(parent);) {
      const next = byName.get(successor(parent));
      parents.set(b.id, next && !isBelow(next.id, b.id) ? next.id : parent.parent_id);
    }
    return {...b, parent_id: parents.get(b.id)};
  });
}

// The branches that match, with their ancestors. Later forks come first, so that no lines cross.
function ordered(wanted) {
  const children = {}, all = $('#retired input').checked ? tree.branches : withoutRetired();
  for (const b of all) (children[b.parent_id] ??= []).push(b);
  const below = (id) => (children[id] ?? []).sort((a, b) => begin(b) - begin(a) || b.id - a.id).flatMap((b) => {
    const rest = below(b.id);
    return rest.length || wanted(b) ? [b, ...rest] : [];
  });
  return below(0);
}

// Draws the axis, and returns the function that places a time on it.
function drawAxis(branches) {
  const now = Math.max(Date.now() * 1e6, ...branches.map(begin)), hours = +$('#span').value;
  const span = hours ? hours * 3600e9 : now - Math.min(now - 5e9, ...branches.map(begin));
  const format = span > 5 * 86400e9 ? {dateStyle: 'medium'} : span > 43200e9 ?
    {weekday: 'short', hour: 'numeric', minute: 'numeric'} : {timeStyle: 'medium'};
  $('#axis').replaceChildren(...['start', 'middle', 'middle', 'end'].map((anchor, i) =>
    svg('text', {x: `${100 * i / 3}%`, y: 18, 'text-anchor': anchor},
      i === 3 ? 'now' : new Date((now - span * (1 - i / 3)) / 1e6).toLocaleString([], format))));
  return (ns) => `${Math.max(0, 100 - 100 * (now - ns) / span)}%`;
}

function lifeline(branch, rowsToParent, x) {
  const start = x(begin(branch)), color = branch.default ? 's2' : branch.name ? 's0' : 'fork';
  const dot = (ns, kind, r, text) =>
    svg('circle', {cx: x(ns), cy: '50%', r, class: kind}, svg('title', {}, `${text}: ${date(ns)}`));
  return svg('svg', {},
    svg('line', {x1: start, x2: start, y1: `${50 - 100 * rowsToParent}%`, y2: '50%', class: 'fork'}),
    svg('line', {x1: start, x2: '100%', y1: '50%', y2: '50%', class: color}),
    dot(begin(branch), color, 3, branch.parent ? `forked from ${readable(branch.parent)}` : 'begins'),
    ...tree.snapshots.filter((s) => s.branch === branch.name)
      .map((s) => dot(s.time_ns ?? s.created_ns, 's1', 5, `snapshot ${s.name}`)),
    ...branch.name === log.branch ? marks(x) : []);
}

// A gateway has one port for all servers, and shows them with its databases.
function serverCell(branch) {
  const own = servers.list.filter((s) => s.branch === branch.name);
  const state = (s) => s.lost ? ', mount gone' : s.ready ? '' : ', not ready';
  if (servers.error) return html('td', {class: 'server notes', title: servers.error}, 'unknown');
  return html('td', {class: `server ${own.every((s) => !state(s)) ? 's2' : 'bad'}`},
    own.map((s) => `port ${s.port}${state(s)}`).join('; '));
}

function branchRow(b, line, size, largest) {
  const name = b.name ?? '(deleted)', fixed = !b.name || b.protect || isDatabase(b.name) ||
    (b.default && !may('protected'));
  const notes = [b.default && (project.name ? 'the import' : 'default'), b.id === project.id && 'checked out',
    b.protect && 'protected', b.archived && 'archived', isDatabase(b.name) && 'database',
    b.owner && `of ${b.owner}`, b.over_quota && 'over quota',
    b.expires_ns && `expires ${new Date(b.expires_ns / 1e6).toLocaleDateString()}`];
  const own = cell('number size', bytes(size?.unique_bytes ?? 0));
  own.style.setProperty('--part', `${100 * (size?.unique_bytes ?? 0) / largest}%`);
  return html('tr', {}, html('td', {title: name}, readable(name)), serverCell(b),
    cell(b.over_quota ? 'bad' : 'notes', notes.filter(Boolean).join(', ')), cell('time', line),
    labeled('files', cell('number', bytes(size?.logical_bytes ?? 0))), labeled('own', own),
    cell('actions', uses(b.name),
      button('Log', () => loadLog(name), !b.name || !mayReadLog()),
      button('Branch', () => change('create', '', name), !b.name || !may('create')),
      button('Reset', () => change('reset', name, b.upstream ?? name), fixed || !may('reset')),
      button('Delete', () => change('delete', name, ''), fixed || b.default || !may('delete'))));
}

function drawTree() {
  const filter = $('#filter').value.toLowerCase();
  const wanted = (of) => `${readable(of.name ?? '')} ${of.owner ?? ''}`.toLowerCase().includes(filter);
  const shown = ordered(wanted), x = drawAxis(shown);
  const row = new Map(shown.map((b, i) => [b.id, i]));
  const sizes = new Map(tree.sizes.map((s) => [s.id, s]));
  const largest = Math.max(1, ...tree.sizes.map((s) => s.unique_bytes));
  $('#retired').hidden = !tree.branches.some(isRetired);
  $('#count').textContent = (filter || shown.length < tree.branches.length ? `${shown.length} of ` : '') + tree.branches.length;
  $('#branches').replaceChildren(...shown.map((b, i) =>
    branchRow(b, lifeline(b, i - (row.get(b.parent_id) ?? i), x), sizes.get(b.id), largest)));
  $('#snapshots').replaceChildren(...tree.snapshots.filter(wanted).map((s) => html('tr', {},
    cell('s1', s.name), labeled('of', cell('', readable(s.branch ?? ''))), cell('', date(s.time_ns ?? s.created_ns)),
    labeled('expires', cell('', date(s.expires_ns) || 'never')),
    labeled('own', cell('number', s.unique_bytes === undefined ? '' : bytes(s.unique_bytes))),
    cell('actions', uses(s.name), button('Branch', () => change('create', '', s.name), !may('create'))))));
}

async function loadTree() {
  try {
    const fresh = await call('tree');
    if (!me.gateway) {
      servers = await call('pg.list').then((answer) => ({list: JSON.parse(answer.text).servers}))
        .catch((error) => ({list: [], error: error.message}));
    }
    tree = fresh;
    report('tree', '');
    // A button that is replaced while it is held down loses the click.
    if (!$('tbody :active')) drawTree();
  } catch (error) {
    report('tree', error.message);
  }
}

// ---- plots ----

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

async function loadStatus() {
  try {
    const status = await call('status'), ms = Date.now();
    if (!me.gateway) $('#volume').textContent = volume.path = status.volume;
    const {source, lag_seconds: lag} = status.follower ?? {};
    report('follower', lag > 60 ? `This volume is ${Math.round(lag / 60)} min behind ${source}.` : '');
    report('status', (status.problems ?? []).map((p) => p.text).join('\n'));
    const {branches} = await call('cluster.status');
    const size = project.disk_bytes ?? sum(tree.sizes.map((s) => s.unique_bytes));
    if (samples.push({ms, latency: status.latency, branches, size}) > SAMPLES) samples.shift();
    $('#plots').replaceChildren(...PLOTS.map(plot));
  } catch (error) {
    samples.length = 0;
    $('#plots').replaceChildren(problems.tree ? '' : html('section', {}, `No plots: ${error.message}`));
  }
}

// ---- the start ----

// At a gateway's top, the page is about its only volume, or lists them.
async function findVolume() {
  const {volumes} = await call('gateway.volumes');
  const chosen = volumes.find((name) => location.pathname.endsWith(`/${name}/`)) ?? (volumes.length === 1 && volumes[0]);
  $('#volume').replaceChildren(...chosen ? [chosen] : ['Choose a volume:',
    ...volumes.map((name) => html('a', {href: `/${encodeURIComponent(name)}/`}, name))]);
  if (!volumes.length) report('start', 'The gateway has no volume for this token.');
  return chosen;
}

async function start() {
  for (;;) {
    try {
      Object.assign(me, await call('token.self'));
      report('start', '');
      if (me.gateway && !await findVolume()) return;
      break;
    } catch (error) {
      report('start', error.message);
      if (!$('#login').hidden) return;
      await new Promise((wake) => setTimeout(wake, 2000));
    }
  }
  $('main').hidden = false;
  $('main').classList.toggle('gateway', !!me.gateway);
  if (me.gateway) {
    await loadDatabases();
    repeat(() => $('tbody :focus-visible') || loadDatabases(), 2000);
  }
  // Only in a repository does the answer have a name, or fail.
  const inProject = !me.gateway && await send('dev.project').then((answer) => !!answer.name, () => true);
  if (inProject) $('#least').value = 1; // a developer's mistakes are small
  if (inProject) repeat(async () => await loadProject() && loadLog(project.branch), 2000);
  repeat(() => $('tbody :focus-visible') || loadTree(), 5000);
  if (!me.subtree) repeat(async () => {
    await loadStatus();
    const first = tree.branches.find((b) => b.default);
    if (first && !inProject && !log.branch && mayReadLog()) loadLog(first.name);
  }, 1000);
}

for (const close of document.querySelectorAll('.close')) close.onclick = () => close.closest('dialog').close();
$('#filter').oninput = $('#span').onchange = $('#retired').onchange = () => (drawTree(), drawDatabases());
$('#reread').onclick = $('#least').onchange = $('#hours').onchange = () => loadLog(log.branch);
$('#login').onsubmit = (event) => {
  event.preventDefault();
  sessionStorage.token = $('#login input').value.trim();
  location.reload();
};
start();
