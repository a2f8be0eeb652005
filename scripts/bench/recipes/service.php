<?php
// One request of the service for bench-recipes.py.
function checkout(): int
{
    $items = array_map(fn ($item) => 'item-' . $item * 7919 % 10000, range(1, 10000));
    sort($items);
    return strlen(implode($items));
}

echo checkout();
