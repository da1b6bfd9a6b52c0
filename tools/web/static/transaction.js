// One transaction: the command that takes it back, and the dialog with its changed rows.

import {$, button, clusterOf, copyable, html, known, me, send, show} from './common.js';

const word = (text) => /^[\w@:./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
// The volume is always named, since the shell may have another in PAGEFS_VOLUME. A gateway doesn't tell its path.
const command = (...words) => `pagefs ${[...words, '-V', me.volume ?? 'VOLUME'].map(word).join(' ')}`;
const clusterOptions = (t) => clusterOf(t.before) ? ['--pgdata', clusterOf(t.before)] : [];

// A follower's mistakes are undone on the server that it follows.
const isFollowed = (branch) => known.tree.branches.some((b) => b.name === branch && b.purpose === 'follower');
const serverOptions = (branch) => isFollowed(branch) ? ['--on', 'URL'] : [];

const undoCommand = (branch, t, option) =>
  command('undo', `${t.xid}`, option, ...serverOptions(branch), '--branch', branch, ...clusterOptions(t));

const isOnlyRefresh = (t) => !t.tables?.length && t.ddl?.length > 0 &&
  t.ddl.every((d) => d.kind === 'rewrite' && d.object === 'materialized view');

// The command that takes a transaction back, with one for a trial if there is any; or else the obstacle.
// `undo` works within one database, so it can't take back what was done to a database as a whole.
export function wayBack(branch, t) {
  const whole = (t.ddl ?? []).find((d) => d.object === 'database');
  if (!t.before || t.partial) return {obstacle: 'None: it began before the kept history.'};
  if (whole?.kind === 'drop') {
    return {command: command('pg', 'recover', t.before, '--database', whole.name, ...serverOptions(branch))};
  }
  if (whole || !t.database) return {obstacle: 'None: undo works within one database.'};
  if (isOnlyRefresh(t)) return {obstacle: 'None: undo doesn\'t take back the refresh of a materialized view.'};
  return {command: undoCommand(branch, t, '--apply'), trial: undoCommand(branch, t, '--dry-run')};
}

// Each has a schema and a name.
export function tablesOf(t) {
  const names = [...(t.tables ?? []).map((of) => [of.schema, of.table]),
    ...(t.ddl ?? []).filter((d) => d.object === 'table').map((d) => [d.schema, d.name])];
  return [...new Map(names.filter((parts) => parts.every(Boolean)).map((parts) => [parts.join('.'), parts])).values()];
}

function commandsOf(branch, t) {
  const {command: real, trial, obstacle} = wayBack(branch, t);
  const labeledCommand = (label, text) => html('label', {}, label, copyable(label, text));
  const toFillIn = [!me.volume && 'VOLUME by the volume\'s path on the gateway\'s machine',
    isFollowed(branch) && 'URL by that of the followed server, with a role that owns the tables'].filter(Boolean);
  if (obstacle) return [html('p', {}, `Command to take it back: ${obstacle}`)];
  return [...trial ? [labeledCommand('Rehearse taking it back', trial)] : [], labeledCommand('Take it back', real),
    html('p', {class: 'notes'}, toFillIn.length ? `Replace ${toFillIn.join(', and ')}.` : '')];
}

// Each comparison starts two servers, so one runs at a time.
function rowsOf(t, tables) {
  const rows = html('pre', {class: 'scroll', role: 'status'});
  let queue = Promise.resolve();
  const compare = (table) => () => queue = queue.then(async () => {
    rows.textContent = `Comparing ${table}…`;
    rows.textContent = await send('pg.diff', {a: t.before, b: t.after, database: t.database, table})
      .then((answer) => answer.text, (error) => `The rows can't be shown: ${error.message}`);
  });
  compare(tables[0])();
  return [html('p', {}, ...tables.map((table) => button(table, compare(table)))), rows];
}

export function openTransaction(branch, t) {
  const tables = t.database && t.before ? tablesOf(t).map((parts) => parts.join('.')) : [];
  const label = 'Show its rows';
  const byCommand = () => [html('label', {}, label,
    copyable(label, command('pg', 'diff', t.before, t.after, '-d', t.database, ...clusterOptions(t))))];
  $('#transaction h2').textContent = `Transaction ${t.xid}`;
  $('#details').replaceChildren(...commandsOf(branch, t),
    ...!tables.length ? [] : me.rows ? rowsOf(t, tables) : byCommand());
  show($('#transaction'));
}
