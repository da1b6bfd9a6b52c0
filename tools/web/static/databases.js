// A gateway's databases: their servers, URLs and expiry.

import {$, askFor, button, call, cell, date, drawRows, html, labeled, may, readable, report, row, send, show}
  from './common.js';

let list = {databases: []};
export const isDatabase = (branch) => list.databases.some((d) => d.branch === branch);

function timeLeft(ns) {
  const minutes = Math.round((ns / 1e6 - Date.now()) / 60e3);
  if (!ns) return 'never';
  if (minutes < 1) return 'now';
  if (minutes < 120) return `in ${minutes} min`;
  return minutes < 2880 ? `in ${Math.round(minutes / 60)} h` : `in ${Math.round(minutes / 1440)} days`;
}

// The password is fetched only when it is asked for, and leaves the page with the dialog.
function showUrl({name, url}) {
  $('#url h2').textContent = `URL of ${name}`;
  $('#url input').value = url;
  $('#url').onclose = () => $('#url input').value = '';
  $('#change').close();
  show($('#url'));
  $('#url input').select();
}

// These may take long, so they don't wait in the queue, and the list goes on showing the state.
async function perform(operation, fields) {
  try {
    return await send(operation, fields);
  } finally {
    await loadDatabases();
  }
}

const atOnce = (operation, name, then) => () => perform(operation, {name}).then(
  (answer) => (report('action', ''), then(answer)), (error) => report('action', error.message));
const tell = (text) => () => $('#done').textContent = text;

export const createDatabase = (point) => askFor('create',
  {title: 'a database', kind: 'database', point: readable(point), expires: '1d'},
  async ({name, point, expires, database, role}) => {
    const made = await perform('db.create',
      {name, from: point || null, expires_ns: expires, database: database || null, role: role || null})
      .catch((error) => { throw Error(error.message.replace('with --database', 'in the field above')); });
    showUrl(made);
    return made.created ? `Created database ${name}.` : `Database ${name} was there already.`;
  });

const reset = (d) => askFor('reset',
  {title: d.name, point: d.from ?? '', effect: 'Its clients are disconnected, and its changes are lost. Its URL stays.'},
  ({point}) => perform('db.reset', {name: d.name, to: point || null}).then(() => `Reset database ${d.name}.`));

const remove = (d) => askFor('delete', {title: d.name, effect: 'Its server stops, and its data is gone for good.'},
  () => perform('db.delete', {name: d.name}).then(() => `Deleted database ${d.name}.`));

let comparing;
async function showDiff({name}) {
  const mine = comparing = send('db.diff', {name}), colors = {'+': 's2', '-': 'bad', '@': 's0'};
  $('#diff h2').textContent = `Schema changes in ${name}`;
  $('#diff pre').textContent = 'Comparing…';
  show($('#diff'));
  const text = await mine.then((answer) => answer.text || 'None.', (error) => error.message);
  if (mine === comparing) {
    $('#diff pre').replaceChildren(...text.split('\n').map((line) => html('div', {class: colors[line[0]] ?? ''}, line)));
  }
}

function databaseRow(d) {
  const runs = d.state === 'running', ready = runs || d.state === 'sleeping', problem = d.error ?? d.warning;
  const notes = [d.masked && 'masked', d.superuser && 'superuser', `by ${d.created_by}`];
  return row(d.name, cell('name', d.name),
    html('td', {class: d.error ? 'bad' : runs ? 's2' : 'notes', title: d.error ?? ''}, d.state),
    labeled('clients', cell('number', runs ? `${d.clients}` : '')), labeled('from', cell('', d.from ?? '')),
    labeled('expires', html('td', {title: date(d.expires_ns)}, timeLeft(d.expires_ns))),
    cell('notes', notes.filter(Boolean).join(', ')),
    html('td', {class: problem ? 'what bad' : 'what', title: problem ?? d.address}, problem ?? d.address),
    cell('actions', button('URL', atOnce('db.url', d.name, showUrl), !ready || !may('connect')),
      button('Diff', () => showDiff(d), !ready || !may('connect')),
      runs ? button('Stop', atOnce('db.stop', d.name, tell(`Stopped ${d.name}; its next client wakes it.`)), !may('start'))
        : button('Start', atOnce('db.start', d.name, tell(`Started ${d.name}.`)), !ready || !may('start')),
      button('Reset', () => reset(d), !may('reset')), button('Delete', () => remove(d), !may('delete'))));
}

export function drawDatabases() {
  const filter = $('#filter').value.toLowerCase();
  $('#gateway').hidden = !list.max_servers;
  $('#servers').textContent = `${list.servers} of at most ${list.max_servers} servers run`;
  $('#new').hidden = !may('create');
  $('#new').onclick = () => createDatabase('');
  drawRows($('#databases'),
    list.databases.filter((d) => `${d.name} ${d.created_by}`.toLowerCase().includes(filter))
      .sort((a, b) => a.name.localeCompare(b.name, [], {numeric: true})).map(databaseRow));
}

export async function loadDatabases() {
  try {
    list = await call('db.list');
    report('databases', '');
    drawDatabases();
  } catch (error) {
    report('databases', error.message);
  }
}
