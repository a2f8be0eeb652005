"""A service for bench-recipes.py, with a steady load and as many idle threads as its argument says."""
import sys
import threading
import time


def checkout() -> int:
    return len("".join(sorted(f"item-{item * 7919 % 10_000}" for item in range(10_000))))


for _ in range(int(sys.argv[1])):
    threading.Thread(target=threading.Event().wait, daemon=True).start()
while True:
    checkout()
    time.sleep(0.1)
