"""The program of the py-spy recipe in docs/agents.md."""
import fractions
import json
import time
import tomllib


def checkout() -> int:
    cart = tomllib.loads("\n".join(f"item-{item} = {item % 7}" for item in range(300)))
    total = sum(fractions.Fraction(count, 3) for count in cart.values())
    return len(json.dumps({"cart": cart, "total": str(total)}, indent=1))


while time.process_time() < 1.5:
    checkout()
