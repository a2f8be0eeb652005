// The service in Node.js.
const http = require('node:http');

const page = { rows: Array.from({ length: 200 }, (_, at) => ({ name: `item${at}`, price: at })) };

function renderPage() {
  let html = '';
  for (const row of JSON.parse(JSON.stringify(page)).rows) html += `<li>${row.name}</li>`;
  return html;
}

function hashSession() {
  let hash = 1;
  for (let at = 0; at < 80000; at++) hash = (hash * 31 + at) & 0xfffff;
  return hash;
}

function handleRequest(request, response) {
  response.setHeader('etag', hashSession());
  response.end(renderPage());
}

http.createServer(handleRequest).listen(8003, '127.0.0.1');
