// Connects by node-postgres, and cancels a statement. Prints the answer to a query, and the SQLSTATE.
const fs = require('fs');
const pg = require('pg');

async function main(connectionString, signalFile) {
  const client = new pg.Client({connectionString});
  await client.connect();
  console.log((await client.query('select count(*) from items')).rows[0].count);
  const sleep = client.query(new pg.Query('select pg_sleep(600)'));
  const failed = new Promise(resolve => sleep.on('error', resolve));
  while (!fs.existsSync(signalFile))
    await new Promise(resolve => setTimeout(resolve, 20));
  new pg.Client({connectionString}).cancel(client, sleep);
  console.log((await failed).code);
  await client.end();
}

main(...process.argv.slice(2));
