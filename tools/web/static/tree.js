// The branches on a time axis, and the snapshots.

import {changer} from './changes.js';
import {$, button, bytes, call, cell, date, drawRows, html, known, labeled, may, me, readable, report, row, svg}
  from './common.js';
import {createDatabase, isDatabase} from './databases.js';
import {look} from './files.js';
import {loadLog, marks, mayReadLog} from './log.js';
import {project} from './project.js';

const change = changer(loadTree);
let {tree} = known;
let servers = {list: []};
const begin = (branch) => branch.fork_ns ?? branch.created_ns;

// A reset keeps the old branch while that has children, and builds the new one under another name.
// Only the name tells if an older version has made the branch, and recorded no purpose.
const formerName = (b) => b.purpose === 'kept'
  ? tree.branches.find((other) => other.line_id === b.line_id && other.name && other.purpose !== 'kept')?.name
  : b.name.match(/^(.*)-\d{8}T\d{6}(-\d+)?$/)?.[1];
const successor = (b) => b.expires_ns && b.name && !isDatabase(b.name) && formerName(b);
const isTemporary = (b) => b.listed === false || /^pagefs-temp-[0-9a-f]{16}$/.test(b.name);
const isRetired = (b) => me.gateway ? isDatabase(successor(b)) || isTemporary(b) : b.purpose === 'scratch';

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
    ...marks(branch.name, x));
}

// A gateway has one port for all servers, and shows them with its databases.
function serverCell(branch) {
  const own = servers.list.filter((s) => s.branch === branch.name);
  const state = (s) => s.lost ? ', mount gone' : s.ready ? '' : ', not ready';
  if (servers.error) return html('td', {class: 'server notes', title: servers.error}, 'unknown');
  return html('td', {class: `server ${own.every((s) => !state(s)) ? 's2' : 'bad'}`},
    own.map((s) => `port ${s.port}${state(s)}`).join('; '));
}

// A gateway shows no files, and `pagefs web` has no databases.
const uses = (point) => me.gateway ? button('Database', () => createDatabase(point), !point || !may('create'))
  : button('Files', () => look(point), !point);

function branchRow(b, line, size, largest) {
  const name = b.name ?? '(deleted)', fixed = !b.name || b.protect || isDatabase(b.name) ||
    (b.default && !may('protected'));
  const notes = [b.default && (project.name ? 'the import' : 'default'), b.id === project.id && 'checked out',
    b.protect && 'protected', b.archived && 'archived', isDatabase(b.name) && 'database',
    b.owner && `of ${b.owner}`, b.over_quota && 'over quota',
    b.expires_ns && `expires ${new Date(b.expires_ns / 1e6).toLocaleDateString()}`];
  const own = cell('number size', bytes(size?.unique_bytes ?? 0));
  own.style.setProperty('--part', `${100 * (size?.unique_bytes ?? 0) / largest}%`);
  return row(b.name ?? `@${b.id}`, cell('name', readable(name)),
    labeled('from', cell('name', readable(b.parent ?? ''))), serverCell(b),
    cell(b.over_quota ? 'bad' : 'notes', notes.filter(Boolean).join(', ')), cell('time', line),
    labeled('files', cell('number', bytes(size?.logical_bytes ?? 0))), labeled('own', own),
    cell('actions', uses(b.name),
      button('Log', () => loadLog(name), !b.name || !mayReadLog()),
      button('Branch', change('branch', '', name), !b.name || !may('create')),
      ...me.gateway ? [] : [button('Snapshot', change('snapshot', '', name), !b.name)],
      button('Reset', change('reset', name, b.upstream ?? name), fixed || !may('reset')),
      button('Delete', change('deleteBranch', name, ''), fixed || b.default || !may('delete'))));
}

// A gateway's tokens can't change snapshots.
const snapshotRow = (s) => row(s.name, cell('name s1', readable(s.name)),
  labeled('of', cell('name', readable(s.branch ?? ''))),
  cell('date', date(s.time_ns ?? s.created_ns)), labeled('expires', cell('date', date(s.expires_ns) || 'never')),
  cell('notes', s.holds.length ? `held by ${s.holds.join(', ')}` : ''),
  labeled('own', cell('number', s.unique_bytes === undefined ? 'unknown' : bytes(s.unique_bytes))),
  cell('actions', uses(s.name), button('Branch', change('branch', '', s.name), !may('create')),
    ...me.gateway ? [] : [button('Delete', change('deleteSnapshot', s.name, ''), s.holds.length > 0)]));

export function drawTree() {
  const filter = $('#filter').value.toLowerCase();
  const wanted = (of) => `${readable(of.name ?? '')} ${of.owner ?? ''}`.toLowerCase().includes(filter);
  const shown = ordered(wanted), x = drawAxis(shown);
  const place = new Map(shown.map((b, i) => [b.id, i]));
  const sizes = new Map(tree.sizes.map((s) => [s.id, s]));
  const largest = Math.max(1, ...tree.sizes.map((s) => s.unique_bytes));
  $('#retired').hidden = !tree.branches.some(isRetired);
  $('#count').textContent =
    (filter || shown.length < tree.branches.length ? `${shown.length} of ` : '') + tree.branches.length;
  drawRows($('#branches'), shown.map((b, i) =>
    branchRow(b, lifeline(b, i - (place.get(b.parent_id) ?? i), x), sizes.get(b.id), largest)));
  drawRows($('#snapshots'), tree.snapshots.filter(wanted).map(snapshotRow));
}

export async function loadTree() {
  try {
    const fresh = await call('tree');
    if (!me.gateway) {
      servers = await call('pg.list').then((answer) => ({list: JSON.parse(answer.text).servers}))
        .catch((error) => ({list: [], error: error.message}));
    }
    tree = known.tree = fresh;
    report('tree', '');
    drawTree();
  } catch (error) {
    report('tree', error.message);
  }
}
