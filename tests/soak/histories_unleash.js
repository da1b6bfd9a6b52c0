// Runs Unleash's migrations one at a time, by its own migrator, on the database in DATABASE_URL.
//
//     histories_unleash.js list       print the migrations after the initial schema, oldest first
//     histories_unleash.js init       create the initial schema, which is the first migration
//     histories_unleash.js next       apply the next one
const fs = require('fs');
const path = require('path');

const dist = path.resolve(process.env.APPS, 'unleash/node_modules/unleash-server/dist');

if (process.argv[2] === 'list') {
    const files = fs.readdirSync(`${dist}/migrations`).filter((file) => file.endsWith('.js'));
    for (const file of files.sort().slice(1)) {
        console.log(path.basename(file, '.js'));
    }
} else {
    const db = { driver: 'postgres', connectionString: process.env.DATABASE_URL };
    require(`${dist}/migrator`).migrateDb({ db }, 1).catch((error) => {
        console.error(error);
        process.exit(1);
    });
}
