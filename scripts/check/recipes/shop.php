<?php
// The program of the PHP recipe in docs/agents.md.
namespace Shop;

function checkout(): int
{
    $total = 0;
    for ($item = 0; $item < 10000; $item++) {
        $total += $item % 7;
    }
    return $total;
}

function cpu_seconds(): float
{
    $usage = getrusage();
    return $usage['ru_utime.tv_sec'] + $usage['ru_stime.tv_sec'] + ($usage['ru_utime.tv_usec'] + $usage['ru_stime.tv_usec']) / 1e6;
}

// Use 0.2 cores until the first ten seconds have been pushed.
$began = microtime(true);
$used = cpu_seconds();
for ($step = 1; $step <= 26; $step++) {
    while (cpu_seconds() - $used < $step * 0.1) {
        checkout();
    }
    usleep(max(0, (int) (($began + $step * 0.5 - microtime(true)) * 1e6)));
}
