// The program of the Node.js recipe in docs/agents.md.
const { format } = require('node:util');

function checkout() {
  const cart = Array.from({ length: 500 }, (_, item) => ({ name: `item-${item}`, count: item % 7 }));
  return format('%o', cart.slice(0, 50)).length + JSON.stringify(cart).length;
}

for (const end = Date.now() + 1000; Date.now() < end; ) checkout();
