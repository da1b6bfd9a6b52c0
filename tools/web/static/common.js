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

// A branch's name can't have a slash, so a gateway writes %2F for one. `pagefs dev` also encodes
// the characters of points, and the first letter of its default branch's name.
export const readable = (branch) =>
  branch.replace(me.gateway ? /%2F/g : /%(2F|40|3A|25)|^%69(?=mported$)/g, decodeURIComponent);

export const date = (ns) => ns ? new Date(ns / 1e6).toLocaleString([], {timeZoneName: 'short'}) : '';

export function bytes(n) {
  const power = Math.floor(Math.log2(Math.max(n, 1)) / 10);
  return `${(n / 1024 ** power).toFixed(power ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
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

// The answer to token.self. The server checks rights; the page only leaves out what would be refused.
export const me = {rights: []};
// The volume's path, once `status` has told it. A gateway doesn't tell.
export const volume = {path: ''};
export const may = (right) => me.rights.includes(right);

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

// ---- the dialog ----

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
    const {time, ...given} = Object.fromEntries(new FormData(form));
    if (time) given.point += `@${new Date(time).toISOString()}`;
    $('#go').disabled = true;
    try {
      $('#done').textContent = await perform(given);
      $('#change').close();
    } catch (error) {
      $('#refused').textContent = error.message;
    }
    $('#go').disabled = false;
  };
  $('#change').showModal();
}
