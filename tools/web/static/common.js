// What the parts of the page share: elements, calls of the API, and the dialog for a change.
// Names of branches, files and tables only ever become text nodes, never markup.

export const $ = (selector) => document.querySelector(selector);

function fill(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}
export const html = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);
export const cell = (kind, ...children) => html('td', {class: kind}, ...children);
// In a narrow window, tables have no head, so a cell that doesn't speak for itself has a label.
export const labeled = (label, td) => fill(td, {'data-label': label}, []);
export const button = (text, onclick, disabled = false) =>
  Object.assign(html('button', {}, text), {onclick, disabled});
// Text that the keyboard can copy: the field selects it when it gets the focus.
export const copyable = (label, value) =>
  html('input', {class: 'copyable', readonly: '', 'aria-label': label, title: value, value});
document.addEventListener('focusin', ({target}) => target.matches('.copyable') && target.select());

// ---- lists ----

// `key` identifies the row in later versions of its list.
export const row = (key, ...cells) => html('tr', {'data-key': key}, ...cells);

function updateRow(old, fresh) {
  [...fresh.cells].forEach((td, i) => {
    if (!td.matches('.actions')) return td.isEqualNode(old.cells[i]) || old.cells[i].replaceWith(td);
    [...td.children].forEach(({textContent, onclick, disabled}, j) => {
      const kept = old.cells[i].children[j];
      Object.assign(kept, {onclick, disabled}, kept.textContent === textContent ? {} : {textContent});
    });
  });
  return old;
}

// Changes only what differs, so that a button keeps the focus or a click that has begun.
export function drawRows(tbody, rows) {
  const old = new Map([...tbody.rows].map((tr) => [tr.dataset.key, tr]));
  const hadFocus = tbody.contains(document.activeElement);
  const wanted = new Set(rows.map((tr) => old.has(tr.dataset.key) ? updateRow(old.get(tr.dataset.key), tr) : tr));
  for (const tr of old.values()) if (!wanted.has(tr)) tr.remove();
  [...wanted].forEach((tr, i) => tbody.rows[i] === tr || tbody.insertBefore(tr, tbody.rows[i] ?? null));
  if (hadFocus && !tbody.contains(document.activeElement)) tbody.closest('section').focus();
}

// ---- text ----

// A branch's name can't have a slash, so a gateway writes %2F for one. `pagefs dev` also encodes
// the characters of points, and the first letter of its default branch's name.
export const readable = (branch) =>
  branch.replace(me.gateway ? /%2F/g : /%(2F|40|3A|25)|^%69(?=mported$)/g, decodeURIComponent);

export const date = (ns) => ns ? new Date(ns / 1e6).toLocaleString([], {timeZoneName: 'short'}) : '';

export function bytes(n) {
  const power = Math.floor(Math.log2(Math.max(n, 1)) / 10);
  return `${(n / 1024 ** power).toFixed(power ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
}

// The point that is `point` as of the time in a field. A half-typed time has the value of an empty one.
export function withTime(point, field) {
  if (field.validity.badInput) throw Error('The time is incomplete. Fill in its date and time, or clear it.');
  return field.value ? `${point}@${new Date(field.value).toISOString()}` : point;
}

// ---- calls ----

export async function send(operation, fields = {}) {
  if (location.hash) { // The token shouldn't stay where it is seen and copied.
    sessionStorage.token = decodeURIComponent(location.hash.slice(1));
    history.replaceState(null, '', location.pathname);
  }
  const headers = {Authorization: `Bearer ${sessionStorage.token ?? ''}`};
  const response = await fetch(`v1/${operation}`, {method: 'POST', headers, body: JSON.stringify(fields)})
    .catch(() => { throw Error('The server does not answer: what is shown may be old.'); });
  const answer = await response.json().catch(() => ({error: {text: `The server has answered ${response.status}.`}}));
  if (response.status === 401) $('#login').hidden = false;
  if (!response.ok) throw Error(answer.error.text);
  return answer;
}

// One at a time: answers arrive in order, and looking at a branch is never in the way of a change.
let queue = Promise.resolve();
export const call = (...request) => queue = queue.catch(() => {}).then(() => send(...request));

// The answers to token.self and web.self. The server checks rights; the page only leaves out what would be refused.
export const me = {rights: []};
export const may = (right) => me.rights.includes(right);

// What the page last knew of the volume.
export const known = {tree: {branches: [], snapshots: [], sizes: []}, status: {}};

// The point that a typed one stands for. Two names may read the same, so the offered one comes first.
export function storedPoint(typed, offered) {
  const name = [offered, ...known.tree.branches.map((b) => b.name)]
    .find((one) => one && `${typed}@`.startsWith(`${readable(one)}@`));
  return name ? name + typed.slice(readable(name).length) : typed;
}

// The data directory that a point names, as it does if its branch has several.
export const clusterOf = (point) => point?.match(/@\/(.*):before-xid:/)?.[1];

export const problems = {};
export function report(source, text) {
  problems[source] = text;
  $('#problems').textContent = [...new Set(Object.values(problems))].filter(Boolean).join('\n');
}

// Takes at most a fifth of the volume's time, and none while nobody looks.
export async function repeat(work, pause) {
  for (;;) {
    const start = Date.now();
    if (!document.hidden) await work();
    await new Promise((wake) => setTimeout(wake, Math.max(pause, 4 * (Date.now() - start))));
  }
}

// ---- dialogs ----

// The browser gives the focus back to the button that has opened a dialog. If that button is gone, its section gets it.
export function show(dialog) {
  if (dialog.open) return;
  const section = document.activeElement.closest('section');
  dialog.addEventListener('close', () => document.activeElement.closest('section, dialog[open]') || section?.focus(),
    {once: true});
  dialog.showModal();
}

// Asks for the fields of a verb, and passes them to `perform`, which returns what to tell.
export function askFor(verb, {title, effect = '', kind = verb, ...values}, perform) {
  const form = $('#change form');
  const label = verb[0].toUpperCase() + verb.slice(1);
  form.reset();
  for (const [name, value] of Object.entries(values)) form.elements[name].value = value;
  for (const field of form.querySelectorAll('label')) field.hidden = !field.dataset.for.includes(kind);
  $('#change h2').textContent = `${label} ${title}`;
  $('#go').textContent = label;
  $('#refused').textContent = '';
  $('#effect').textContent = effect;
  form.onsubmit = async (event) => {
    event.preventDefault();
    const given = Object.fromEntries(new FormData(form));
    $('#go').disabled = true;
    try {
      $('#done').textContent = await perform({...given, point: withTime(given.point, form.elements.time)});
      $('#change').close();
    } catch (error) {
      $('#refused').textContent = error.message;
    }
    $('#go').disabled = false;
    if ($('#change').open) $('#go').focus();
  };
  show($('#change'));
}
