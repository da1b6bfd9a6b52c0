// knex migrates DATABASE_URL, whose certificate it verifies, and reads the result.
const knex = require('knex')({client: 'pg', connection: process.env.DATABASE_URL});
const migrationSource = {
  getMigrations: async () => ['note'],
  getMigrationName: (name) => name,
  getMigration: async () => ({
    up: (db) => db.schema.alterTable('people', (table) => table.text('note').defaultTo('new')),
    down: (db) => db.schema.alterTable('people', (table) => table.dropColumn('note')),
  }),
};

knex.migrate.latest({migrationSource})
  .then(() => knex('people').first())
  .then((row) => console.log(row.mail, row.note))
  .finally(() => knex.destroy());
