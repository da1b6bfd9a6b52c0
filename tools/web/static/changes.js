// The dialogs that create, reset and delete branches and snapshots.

import {askFor, call, me, readable, storedPoint} from './common.js';

// Each has its verb, the title for a name, what it warns of, and the call, which returns what to tell.
const CHANGES = {
  branch: ['create', () => 'a branch', '', async ({name, point, expires}) => {
    const made = await call('branch.create', {name, from: point, expires_ns: expires});
    return `Created branch ${readable(name)} from ${readable(made.parent ?? point)} at ${made.fork}.`;
  }],
  reset: ['reset', readable, 'Its present state is kept under another name.', async ({name, point}) =>
    (await call('branch.reset', {name, to: point})).text ?? `Reset branch ${readable(name)}.`],
  deleteBranch: ['delete', readable, 'Its data and its history are gone for good.', ({name}) =>
    call('branch.delete', {name}).then(() => `Deleted branch ${readable(name)}.`)],
  snapshot: ['create', () => 'a snapshot', '', async ({name, point, expires}) => {
    const made = await call('snapshot.create', {name, of: point, expires_ns: expires});
    return `Created snapshot ${readable(name)} of ${readable(made.branch)} at ${made.lsn}.`;
  }],
  deleteSnapshot: ['delete', (name) => `snapshot ${readable(name)}`,
    'Its state is then kept only as long as the retention covers it.', ({name}) =>
      call('snapshot.delete', {name}).then(() => `Deleted snapshot ${readable(name)}.`)],
};

// Returns a function that asks for a change. `then` runs after the change, before the dialog closes.
export const changer = (then) => (what, name, point) => () => {
  const [verb, title, effect, perform] = CHANGES[what];
  askFor(verb, {title: title(name), effect, name, point: readable(point)}, async (given) => {
    const said = await perform({...given, point: storedPoint(given.point, point),
      name: me.gateway ? given.name : given.name.replaceAll('/', '%2F')});
    await then();
    return said;
  });
};
