// The box for read-only queries, with the list of tables.

import {$, button, cell, clusterOf, html, known, readable, send, storedPoint, withTime} from './common.js';
import {tablesOf} from './transaction.js';

// Rows of a kind and a name. The first is the session's database.
const CONTENTS = `select 'current', current_database()::text union all
  (select 'database', datname from pg_database
   where datallowconn and not datistemplate and has_database_privilege(oid, 'connect') order by 2) union all
  (select 'table', c.oid::regclass::text from pg_class c join pg_namespace n on n.oid = relnamespace
   where relkind in ('r', 'p', 'v', 'm') and not relispartition
   and nspname <> 'information_schema' and nspname !~ '^pg_' order by 2)`;

const form = $('#query form').elements;
let checkedOut = ''; // in a project: the name of git's database

// The operation and fields for what the form names. The checked-out database is asked as the application's role.
function chosenState() {
  const source = form.source.value.trim(), database = form.target.value;
  if (!source && checkedOut) {
    return ['dev.query', {time: withTime('', form.moment), name: checkedOut, database}];
  }
  const point = withTime(storedPoint(source) || known.tree.branches.find((b) => b.default).name, form.moment);
  return ['pg.query', {point, database, cluster: clusterOf(point)}];
}

// `ask` runs a query and draws its answer or error, unless `ask` or `abandon` was called meanwhile.
function latest(draw, fail) {
  let turn = 0;
  async function ask([operation, fields], sql) {
    const mine = ++turn;
    await send(operation, {...fields, sql})
      .then((answer) => mine === turn && draw(answer), (error) => mine === turn && fail(error.message));
  }
  return {ask, abandon: () => ++turn};
}

// A query that is still running no longer answers what the form asks, so its rows must not appear.
function tell(text, kind = 'notes') {
  result.abandon();
  Object.assign($('#outcome'), {textContent: text, className: kind});
  $('#result').replaceChildren();
}

const result = latest(({columns, rows, more}) => {
  const value = (text) => text === null ? cell('notes', 'NULL') : html('td', {title: text}, text);
  tell(more ? `The first ${rows.length} rows.` : rows.length === 1 ? '1 row.' : `${rows.length} rows.`);
  $('#result').append(html('thead', {}, html('tr', {}, ...columns.map((name) => html('th', {}, name)))),
    html('tbody', {}, ...rows.map((row) => html('tr', {}, ...row.map(value)))));
}, (message) => tell(message, 'bad'));

const setDatabases = (names, current) =>
  form.target.replaceChildren(...names.map((name) => new Option(name, name, false, name === current)));

const contents = latest(({rows, more}) => {
  const named = (kind) => rows.filter((row) => row[0] === kind).map((row) => row[1]);
  const open = (name) => () => {
    form.sql.value = `select * from ${name} limit 100`;
    run(false);
  };
  setDatabases(named('database'), named('current')[0]);
  $('#tables').replaceChildren(...named('table').map((name) => button(name, open(name))),
    more ? 'and more' : named('table').length ? '' : 'No tables.');
}, (message) => {
  form.target.prepend(...form.target.options[0]?.value === '' ? [] : [new Option('(default)', '')]);
  $('#tables').replaceChildren(html('span', {class: 'bad'}, message));
});

// Listing the tables may take a temporary server, so a click on one doesn't list them again.
async function run(lists = true) {
  try {
    const state = chosenState(), sql = form.sql.value.trim();
    tell(sql ? 'Running…' : '');
    if (lists) contents.ask(state, CONTENTS);
    if (sql) await result.ask(state, sql);
  } catch (error) {
    tell(error.message, 'bad');
  }
}

export function queryBefore(t) {
  const quoted = (name) => `"${name.replaceAll('"', '""')}"`, [table] = tablesOf(t);
  form.source.value = readable(t.before);
  form.moment.value = '';
  setDatabases([t.database ?? ''], t.database ?? '');
  if (table) form.sql.value = `select * from ${table.map(quoted).join('.')} limit 100`;
  form.sql.focus();
  run();
}

// Makes a project's checked-out database the one that is queried unless the form names another state.
export function queryProject({name, role}) {
  checkedOut = form.source.placeholder = name;
  form.sql.placeholder = `A read-only query, as ${role}`;
  form.source.value = form.moment.value = '';
  form.target.replaceChildren();
  run();
}

$('#query form').onsubmit = (event) => {
  event.preventDefault();
  run();
};
form.sql.onkeydown = (event) => {
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) run();
};
form.target.onchange = $('#tables button').onclick = () => run();
form.source.oninput = () => tell('Run the query to see that state.');
form.moment.oninput = () => { // A time replaces the transaction that "Query before" has filled in.
  form.source.value = form.source.value.replace(/@before-xid:\d+$/, '');
  form.source.oninput();
};
