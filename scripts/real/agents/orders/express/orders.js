// The order service on Express, with SQLite and pino. ../../README.md describes its endpoints and incidents.
const { SERVICE, SERVER, POD, VERSION, PORT, DATABASE } = process.env;
const { Worker } = require('node:worker_threads');
const Pyroscope = require('@pyroscope/nodejs');
const Database = require('better-sqlite3');
const express = require('express');
const logger = require('pino')();

Pyroscope.init({ serverAddress: SERVER, appName: SERVICE, tags: { pod: POD, version: VERSION } });
Pyroscope.start();

const database = new Database(DATABASE);
database.exec(`
  CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER, product TEXT, cents INTEGER);
  CREATE INDEX by_customer ON orders (customer);
  WITH RECURSIVE ids(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id < 9999)
  INSERT INTO orders SELECT id, id % 20, 'product-' || (id % 37), 100 + id % 900 FROM ids`);
const ordersOfCustomer = database.prepare('SELECT id, product, cents FROM orders WHERE customer = ?');

function findOrders(request) {
  return ordersOfCustomer.all(Number(request.params.customer));
}

const app = express();

app.get('/orders/:customer', (request, response) => {
  const orders = findOrders(request);
  for (const order of orders) logger.debug({ order, headers: request.headers }, 'listing');
  response.json(orders);
});

app.get('/invoice/:customer', (request, response) => {
  let invoice = '';
  for (const order of findOrders(request)) {
    logger.debug({ order, headers: request.headers }, 'billing');
    invoice += `${order.product.padEnd(20)} ${(order.cents / 100).toFixed(2).padStart(8)}\n`;
  }
  response.send(invoice);
});

app.get('/products/:customer', (request, response) => {
  const sums = {};
  for (const order of findOrders(request)) {
    logger.debug({ order, headers: request.headers }, 'adding');
    sums[order.product] = (sums[order.product] ?? 0) + order.cents;
  }
  response.json(sums);
});

app.post('/debug', (request, response) => {
  logger.level = 'debug';
  response.end();
});

app.post('/export', (request, response) => {
  new Worker(`${__dirname}/export.js`);
  response.end();
});

app.listen(Number(PORT), '127.0.0.1');
