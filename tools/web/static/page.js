// Starts the page of `pagefs web` and of pagefs-gateway, and keeps its parts up to date.

import {$, call, html, known, me, repeat, report, send} from './common.js';
import {drawDatabases, loadDatabases} from './databases.js';
import {loadLog, log, mayReadLog} from './log.js';
import {loadProject, project} from './project.js';
import {loadStatus} from './status.js';
import {drawTree, loadTree} from './tree.js';

// At a gateway's top, the page is about its only volume, or lists them.
async function findVolume() {
  const {volumes} = await call('gateway.volumes');
  const chosen = volumes.find((name) => location.pathname.endsWith(`/${name}/`)) ?? (volumes.length === 1 && volumes[0]);
  $('#volume').replaceChildren(...chosen ? [chosen] : ['Choose a volume:',
    ...volumes.map((name) => html('a', {href: `/${encodeURIComponent(name)}/`}, name))]);
  if (!volumes.length) report('start', 'The gateway has no volume for this token.');
  return chosen;
}

async function start() {
  for (;;) {
    try {
      Object.assign(me, await call('token.self'));
      if (!me.gateway) Object.assign(me, await call('web.self'));
      report('start', '');
      if (me.gateway && !await findVolume()) return;
      break;
    } catch (error) {
      report('start', error.message);
      if (!$('#login').hidden) return;
      await new Promise((wake) => setTimeout(wake, 2000));
    }
  }
  $('main').hidden = false;
  $('main').classList.toggle('gateway', !!me.gateway);
  $('#query').hidden = !me.rows;
  $('#no-rows').hidden = me.rows || me.gateway;
  if (me.gateway) {
    await loadDatabases();
    repeat(loadDatabases, 2000);
  } else {
    $('#volume').textContent = me.volume;
  }
  // Only in a repository does the answer have a name, or fail.
  const inProject = !me.gateway && await send('dev.project').then((answer) => !!answer.name, () => true);
  if (inProject) $('#least').value = 1; // a developer's mistakes are small
  if (inProject) repeat(async () => await loadProject() && loadLog(project.branch), 2000);
  repeat(loadTree, 5000);
  if (!me.subtree) repeat(async () => {
    await loadStatus();
    const first = known.tree.branches.find((b) => b.default);
    if (first && !inProject && !log.branch && mayReadLog()) loadLog(first.name);
  }, 1000);
}

for (const close of document.querySelectorAll('.close')) close.onclick = () => close.closest('dialog').close();
$('#filter').oninput = $('#span').onchange = $('#retired').onchange = () => (drawTree(), drawDatabases());
$('#login').onsubmit = (event) => {
  event.preventDefault();
  sessionStorage.token = $('#login input').value.trim();
  location.reload();
};
start();
