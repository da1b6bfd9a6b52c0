// In a repository with `pagefs dev`: the checked-out database and its URL.

import {$, bytes, report, send} from './common.js';
import {queryProject} from './query.js';

export const project = {};

async function open() {
  Object.assign(project, await send('dev.url'));
  $('#project').hidden = false;
  $('#project h2').textContent = project.name;
  $('#project-url').value = project.url;
  queryProject(project);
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
