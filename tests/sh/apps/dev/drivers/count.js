// count.js DRIVER URL: as count.py, with Drizzle and no handler for error events.
// With a third argument, the switch comes in the middle of a transaction, which has to fail.
const [driver, url, inTransaction] = process.argv.slice(2);
const db = require(`drizzle-orm/${driver}`).drizzle(url);
const switchBranch = () => require('child_process').execSync('git switch -q -');

async function count(tx) {
  const result = await tx.execute('select count(*) from orders');
  console.log((result.rows || result)[0].count);
}

async function main() {
  await db.transaction(count);
  if (inTransaction) {
    await db.transaction(async (tx) => {
      switchBranch();
      await count(tx);
    }).catch((error) => require('assert').equal(error.code, '57P01'));
  } else {
    switchBranch();
  }
  await db.transaction(count);
  await db.$client.end();
}
main();
