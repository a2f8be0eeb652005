"""The program of the py-spy recipe in docs/agents.md."""
import fractions
import json
import time
import tomllib


def checkout() -> int:
    cart = tomllib.loads("\n".join(f"item-{item} = {item % 7}" for item in range(300)))
    total = sum(fractions.Fraction(count, 3) for count in cart.values())
    return len(json.dumps({"cart": cart, "total": str(total)}, indent=1))


# Use 0.2 cores for ten seconds.
began, used = time.monotonic(), time.process_time()
for step in range(1, 21):
    while time.process_time() - used < step * 0.1:
        checkout()
    time.sleep(max(0, began + step * 0.5 - time.monotonic()))
