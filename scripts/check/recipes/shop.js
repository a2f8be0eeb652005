// The program of the Node.js recipe in docs/agents.md.
const { format } = require('node:util');

function checkout() {
  const cart = Array.from({ length: 500 }, (_, item) => ({ name: `item-${item}`, count: item % 7 }));
  return format('%o', cart.slice(0, 50)).length + JSON.stringify(cart).length;
}

// Keeps the program busy for a fifth of the time.
function work(steps) {
  for (const end = Date.now() + 100; Date.now() < end; ) checkout();
  setTimeout(() => steps > 1 && work(steps - 1), 400);
}
work(10);
