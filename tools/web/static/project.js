// In a repository with `pagefs dev`: the checked-out database, its URL, its tables and a box for queries.

import {$, button, bytes, cell, html, report, send} from './common.js';

const TABLES = `select c.oid::regclass::text from pg_class c join pg_namespace n on n.oid = relnamespace
  where relkind in ('r', 'p', 'v', 'm') and not relispartition
  and nspname <> 'information_schema' and nspname !~ '^pg_' order by 1`;
const DATABASES = `select datname from pg_database
  where datallowconn and not datistemplate and has_database_privilege(oid, 'connect') order by 1`;

export const project = {};
const form = $('#query').elements;

function query(sql) {
  const time = form.moment.value && new Date(form.moment.value).toISOString();
  return send('dev.query', {sql, time, name: project.name, database: form.target.value});
}

// Returns a function that runs a query and draws its answer or error, unless it was called again meanwhile.
function latest(draw, fail) {
  let turn = 0;
  return async (sql) => {
    const mine = ++turn;
    await query(sql).then((answer) => mine === turn && draw(answer), (error) => mine === turn && fail(error.message));
  };
}

function tell(text, kind = 'notes') {
  Object.assign($('#outcome'), {textContent: text, className: kind});
  $('#result').replaceChildren();
}

const showResult = latest(({columns, rows, more}) => {
  const value = (text) => text === null ? cell('notes', 'NULL') : html('td', {title: text}, text);
  tell(more ? `The first ${rows.length} rows.` : rows.length === 1 ? '1 row.' : `${rows.length} rows.`);
  $('#result').append(html('thead', {}, html('tr', {}, ...columns.map((name) => html('th', {}, name)))),
    html('tbody', {}, ...rows.map((row) => html('tr', {}, ...row.map(value)))));
}, (message) => tell(message, 'bad'));

function run() {
  if (!form.sql.value.trim()) return tell('');
  tell('Running…');
  return showResult(form.sql.value);
}

const showTables = latest(({rows, more}) => {
  const open = (name) => () => {
    form.sql.value = `select * from ${name} limit 100`;
    run();
  };
  $('#tables').replaceChildren(...rows.map(([name]) => button(name, open(name))),
    more ? 'and more' : rows.length ? '' : 'No tables.');
}, (message) => $('#tables').replaceChildren(html('span', {class: 'bad'}, message)));

const refresh = () => Promise.all([showTables(TABLES), run()]);

async function open() {
  Object.assign(project, await send('dev.url'));
  $('#project').hidden = false;
  $('#project h2').textContent = project.name;
  $('#project-url').value = project.url;
  form.sql.placeholder = `A read-only query, as ${project.role}`;
  form.moment.value = '';
  form.target.replaceChildren();
  const {rows} = await query(DATABASES);
  form.target.append(...rows.map(([name]) => new Option(name, name, false, name === project.database)));
  await refresh();
}

// Follows git's switches, and resets. Returns whether the database is another one now.
export async function loadProject() {
  try {
    const now = await send('dev.project'), isOther = now.id !== project.id;
    if (isOther) await open();
    project.disk_bytes = now.disk_bytes;
    $('#origin').textContent = project.origin ? `began with ${project.origin}` : 'checked out';
    $('#disk').textContent = `${bytes(now.disk_bytes ?? 0)} on disk, with all branches`;
    report('project', '');
    return isOther;
  } catch (error) {
    report('project', error.message);
    return false;
  }
}

$('#query').onsubmit = (event) => {
  event.preventDefault();
  refresh();
};
form.sql.onkeydown = (event) => {
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) refresh();
};
form.target.onchange = refresh;
form.moment.oninput = () => tell('Run it to see that moment.');
$('#project-url').onfocus = (event) => event.target.select();
