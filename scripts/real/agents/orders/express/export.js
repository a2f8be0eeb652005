// The export of the order service. It keeps the database locked while a slow recipient reads.
const { setTimeout: sleep } = require('node:timers/promises');
const Database = require('better-sqlite3');

async function exportOrders(database) {
  for (;;) {
    database.exec('BEGIN EXCLUSIVE');
    await sleep(200);
    database.exec('COMMIT');
    await sleep(200);
  }
}

exportOrders(new Database(process.env.DATABASE));
