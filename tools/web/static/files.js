// The dialog that lists the files of a branch or a snapshot.

import {$, button, bytes, call, cell, date, html, readable, show} from './common.js';

export async function look(point, names = []) {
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
  show($('#look'));
  ($('#files button') ?? $('#look .close')).focus();
}
