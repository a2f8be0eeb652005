// A service for bench-recipes.py, with a steady load.
function checkout() {
  return Array.from({ length: 10000 }, (_, item) => `item-${(item * 7919) % 10000}`).sort().join('').length
}

setInterval(checkout, 100)
