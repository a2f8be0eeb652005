// The shop for Node.js. README.md describes its endpoints and faults.
const { AGENT, ADVISED, SERVICE, SERVER, POD, VERSION, PORT } = process.env;
const tracer = AGENT === 'datadog' ? require('dd-trace').init() : undefined;
const http = require('node:http');

const isFaulty = VERSION === '1.1';
const stock = new Int32Array(new SharedArrayBuffer(4));
const orders = [];

function matchItems(sum) {
  for (let item = 0; item < 2e6; item++) sum += Math.sqrt(item + sum);
  return sum;
}

function rankItems(sum) {
  for (let item = 0; item < (isFaulty ? 3.5e6 : 5e5); item++) sum += Math.sqrt(item + sum); // fault: slower
  return sum;
}

function reserveStock() {
  Atomics.wait(stock, 0, 0, isFaulty ? 200 : 1); // fault: wait
}

function rememberOrder() {
  orders[isFaulty ? orders.length : 0] = new Array(1 << 15).fill(0.5); // fault: leak
}

function priceCoupons(sum) {
  for (let item = 0; item < 1.2e8; item++) sum += Math.sqrt(item + sum); // fault: request
  return sum;
}

const handlers = {
  '/search': () => rankItems(matchItems(0)),
  '/reserve': reserveStock,
  '/order': rememberOrder,
  '/checkout': () => priceCoupons(0),
};

function serve(request, response) {
  const span = tracer?.scope().active();
  span?.setTag('resource.name', `GET ${request.url}`);
  globalThis.score = handlers[request.url]();
  // Pyroscope's SDK for Node.js has no extension for tracing, so its profiles never have this id.
  response.end(span ? span.context().toTraceId(true) : crypto.randomUUID());
}

if (AGENT === 'pyroscope') {
  const Pyroscope = require('@pyroscope/nodejs');
  const advice = ADVISED ? { wall: { collectCpuTime: true } } : {};
  Pyroscope.init({ serverAddress: SERVER, appName: SERVICE, tags: { pod: POD, version: VERSION }, ...advice });
  Pyroscope.start();
}
http.createServer(serve).listen(Number(PORT), '127.0.0.1');
