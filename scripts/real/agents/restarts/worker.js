// The worker for Node.js. ../README.md describes its run.
require('dd-trace').init();
const fs = require('node:fs');

const receipts = [];

function loadCatalog() {
  return Array.from({ length: 128 }, () => new Array(1 << 13).fill(0.5));
}

function matchItems(sum) {
  for (let item = 0; item < 2e5; item++) sum += Math.sqrt(item + sum);
  return sum;
}

function keepReceipt() {
  receipts.push(new Array(6500).fill(0.5)); // fault: leak
}

function work() {
  globalThis.score = matchItems(0);
  if (fs.existsSync(process.env.TROUBLE_FILE)) keepReceipt();
}

globalThis.catalog = loadCatalog();
setInterval(work, 100);
