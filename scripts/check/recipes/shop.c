// The program of the perf recipe in docs/agents.md.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static char items[5000][16];

static int compare(const void *one, const void *other) { return strcmp(one, other); }

__attribute__((noinline)) int checkout(void) {
    for (int item = 0; item < 5000; item++) snprintf(items[item], sizeof items[item], "item-%d", rand() % 2000);
    qsort(items, 5000, sizeof items[0], compare);
    return items[0][5];
}

int main(void) {
    // Alternate between work and sleep, so that the program uses 0.2 cores.
    for (int step = 1; step <= 8; step++) {
        while (clock() < step * CLOCKS_PER_SEC / 10) checkout();
        nanosleep(&(struct timespec){0, 400000000}, NULL);
    }
}
