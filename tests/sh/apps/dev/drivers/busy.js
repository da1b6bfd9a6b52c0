// busy.js URL: a pool runs transactions while git switches between main and busy. The two rows of
// each add up to 0. The first names the branch that was checked out once the transaction had begun.
const exec = require('util').promisify(require('child_process').exec);
const db = require('drizzle-orm/node-postgres').drizzle(process.argv[2]);
let branch = 'either', commits = 0, isDone = false;

async function work() {
  while (!isDone) {
    await db.transaction(async (tx) => {
      await tx.execute(`insert into marks values (1, '${branch}')`);
      await tx.execute("insert into marks values (-1, 'either')");
    }).then(() => commits++, (error) => require('assert').equal(error.code, '57P01'));
  }
}

async function main() {
  const workers = Array.from({ length: 6 }, work);
  for (let i = 0; i < 8; i++) {
    const next = i % 2 ? 'busy' : 'main';
    branch = 'either';
    await exec(`git switch -q ${next}`);
    branch = next;
    for (commits = 0; commits < 50;)
      await new Promise((resolve) => setTimeout(resolve, 10));
  }
  isDone = true;
  await Promise.all(workers);
  await db.$client.end();
}
main();
