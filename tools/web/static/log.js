// The list of one branch's transactions.

import {changer} from './changes.js';
import {$, button, call, cell, copyable, date, drawRows, known, may, me, readable, row, send, svg} from './common.js';
import {queryBefore} from './query.js';
import {openTransaction, wayBack} from './transaction.js';
import {drawTree, loadTree} from './tree.js';

const TRANSACTIONS_MAX = 200;
const DEEDS_MAX = 6;

export let log = {transactions: []};

// A token that is limited to a subtree learns nothing about the volume as a whole.
export const mayReadLog = () => may('history') && !me.subtree;

function deeds(t) {
  const name = (...parts) => parts.filter(Boolean).join('.');
  const rows = (t.tables ?? []).flatMap((of) => ['deleted', 'updated', 'inserted'].filter((kind) => of[kind])
    .map((kind) => `${of[kind].toLocaleString()} ${kind} in ${name(of.schema, of.table) || 'a table'}`));
  const ddl = (t.ddl ?? []).map((d) => `${`${d.kind} ${d.object}`.toUpperCase()} ${name(d.schema, d.name)}`);
  const all = [...ddl, ...rows], more = all.length - DEEDS_MAX;
  return (t.undoes ? `Undo of ${t.undoes}${t.undoes_more ? ' and others' : ''}: ` : '') +
    (all.slice(0, DEEDS_MAX).join(', ') || 'Only catalogs') + (more > 0 ? ` and ${more} more` : '');
}

// Undos are green, and other transactions that remove something are red.
const loses = (t) => t.deleted > 0 || (t.ddl ?? []).some((d) => ['drop', 'truncate'].includes(d.kind));
const color = (t, otherwise) => t.undoes ? 's2' : loses(t) ? 'bad' : otherwise;
const branchBefore = (t) => changer(loadTree)('branch', `before-${t.xid}`, t.before);

// The marks on a branch's line; x places a time. The red ones lie on top.
export const marks = (branch, x) => (branch === log.branch ? log.transactions : [])
  .filter((t) => t.before && x(t.time_ns) !== '0%').sort((a, b) => loses(a) - loses(b))
  .map((t) => Object.assign(
    svg('rect', {x: x(t.time_ns), y: '15%', width: 6, height: '70%', class: `mark ${color(t, 's0')}`},
      svg('title', {}, `${date(t.time_ns)}: ${deeds(t)}\nClick to branch from just before it.`)),
    {onclick: branchBefore(t)}));

function transactionRow(t) {
  const {branch} = log, {command, obstacle} = wayBack(branch, t);
  // The command stays, since that undo may have been limited to some tables or rows.
  const undo = log.transactions.findLast((other) => other.undoes === t.xid);
  return row(`${branch} ${t.xid}`, cell('', `${t.xid}`), cell('date', date(t.time_ns)), cell('', t.database ?? ''),
    cell(`what ${color(t, '')}`, deeds(t) + (undo ? `; its undo is ${undo.xid}` : '')),
    command ? cell('command', copyable(`Command that undoes ${t.xid}`, command)) : cell('command notes', obstacle),
    cell('actions', button(me.rows ? 'Show rows' : 'Details', () => openTransaction(branch, t)),
      ...me.rows ? [button('Query before', () => queryBefore(t), !t.before)] : [],
      button('Branch before', branchBefore(t), !t.before || !may('create'))));
}

function drawLog(note) {
  $('#log').hidden = false;
  $('#log h2').textContent = `Transactions in ${readable(log.branch)}`;
  $('#log [role=status]').textContent = note;
  drawRows($('#transactions'), log.transactions.map(transactionRow).reverse());
}

// This reads all WAL of that time, so it isn't repeated unasked. A mount answers other requests meanwhile.
export async function loadLog(branch) {
  const mine = log = {branch, transactions: []};
  let note;
  drawLog('Reading the WAL…');
  try {
    const answer = await (known.status.mounted ? send : call)('pg.log',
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

$('#reread').onclick = $('#least').onchange = $('#hours').onchange = () => loadLog(log.branch);
