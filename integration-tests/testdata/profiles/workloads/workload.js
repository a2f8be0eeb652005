// Computes and allocates, for `node --cpu-prof` and `node --heap-prof`.

function fibonacci(n) {
  return n < 2 ? n : fibonacci(n - 1) + fibonacci(n - 2);
}

function encodeOrders() {
  const orders = Array.from({ length: 2000 }, (_, id) => ({ id: (id * 7919) % 2000, items: [`item-${id}`] }));
  return JSON.parse(JSON.stringify(orders.sort((a, b) => a.id - b.id)));
}

globalThis.retained = [];
for (let round = 0; round < 100; round++) {
  fibonacci(27);
  globalThis.retained.push(encodeOrders());
}
