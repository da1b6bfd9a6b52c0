// One transaction: the command that takes it back, and the dialog with its changed rows.

import {$, button, html, send, volume} from './common.js';

const word = (text) => /^[\w@:./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
const command = (...words) => `pagefs ${[...words, '-V', volume.path || 'VOLUME'].map(word).join(' ')}`;

// The options that name its cluster, if the branch has several.
function clusterOf(t) {
  const cluster = t.before?.match(/@\/(.*):before-xid:/)?.[1];
  return cluster ? ['--pgdata', cluster] : [];
}

const undoCommand = (branch, t, option) => command('undo', '--branch', branch, ...clusterOf(t), `${t.xid}`, option);

// `undo` works within one database, so it can't take back what was done to a database as a whole.
export function wayBack(branch, t) {
  const whole = (t.ddl ?? []).find((d) => d.object === 'database');
  if (!whole) return undoCommand(branch, t, '--apply');
  return whole.kind === 'drop' && t.before ? command('pg', 'recover', t.before, '--database', whole.name) : '';
}

function tablesOf(t) {
  const names = [...(t.tables ?? []).map((of) => [of.schema, of.table]),
    ...(t.ddl ?? []).filter((d) => d.object === 'table').map((d) => [d.schema, d.name])];
  return [...new Set(names.filter((parts) => parts.every(Boolean)).map((parts) => parts.join('.')))];
}

// The server decides who may read rows. Each comparison starts two servers, so one runs at a time.
export function openTransaction(branch, t) {
  const undo = (option) => undoCommand(branch, t, option);
  const rows = html('pre', {class: 'scroll', role: 'status'});
  const buttons = (t.database && t.before ? tablesOf(t) : []).map((table) => button(table, async () => {
    rows.textContent = `Comparing ${table}…`;
    for (const b of buttons) b.disabled = true;
    rows.textContent = await send('pg.diff', {a: t.before, b: t.after, database: t.database, table}).then(
      (answer) => answer.text,
      (error) => `The rows can't be shown here: ${error.message}\nThis command shows them:\n` +
        command('pg', 'diff', ...clusterOf(t), '-d', t.database, '-t', table, t.before, t.after));
    for (const b of buttons) b.disabled = false;
  }));
  const close = button('Close', () => dialog.close());
  const dialog = html('dialog', {id: 'transaction'},
    html('div', {class: 'bar'}, html('h2', {}, `Transaction ${t.xid}`), close),
    html('p', {}, 'Rehearse taking it back, and then do it:'),
    html('pre', {class: 'scroll'}, `${undo('--dry-run')}\n${undo('--apply')}`),
    html('p', {}, ...buttons), rows);
  dialog.style.width = 'min(800px, 95vw)';
  $('#transaction')?.remove();
  document.body.append(dialog);
  dialog.showModal();
  buttons[0]?.click();
}
