// The order service on Koa, with Ajv and lodash. ../../README.md describes its endpoints and incidents.
const { SERVICE, SERVER, POD, VERSION, PORT } = process.env;
const Pyroscope = require('@pyroscope/nodejs');
const Router = require('@koa/router');
const Ajv = require('ajv');
const Koa = require('koa');
const _ = require('lodash');

Pyroscope.init({ serverAddress: SERVER, appName: SERVICE, tags: { pod: POD, version: VERSION } });
Pyroscope.start();

const ORDERS = _.times(10000, (id) => ({ id, customer: id % 20, product: `product-${id % 37}`, cents: 100 + (id % 900) }));
const SCHEMA = { type: 'object', properties: { customer: { type: 'string', pattern: '^[0-9]+$' } }, required: ['customer'] };
let validator = new Ajv().compile(SCHEMA);

function checkRequest(context) {
  const validate = validator ?? new Ajv().compile(SCHEMA);
  context.assert(validate({ ...context.params }), 400);
}

function findOrders(context) {
  checkRequest(context);
  return _.filter(ORDERS, { customer: Number(context.params.customer) });
}

const router = new Router();
router.get('/orders/:customer', (context) => {
  context.body = _.orderBy(findOrders(context), 'cents');
});
router.get('/invoice/:customer', (context) => {
  context.body = findOrders(context).map(({ product, cents }) => `${_.startCase(product)}: ${cents}`).join('\n');
});
router.get('/products/:customer', (context) => {
  context.body = _.mapValues(_.groupBy(findOrders(context), 'product'), (orders) => _.sumBy(orders, 'cents'));
});
router.post('/recompile', (context) => {
  validator = null;
  context.body = '';
});
new Koa().use(router.routes()).listen(PORT, '127.0.0.1');
