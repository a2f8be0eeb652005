"""Computes and encodes, for py-spy and pyinstrument."""
import json


def fibonacci(n):
    return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)


def encode_orders():
    orders = [{"id": number * 7919 % 2000, "items": [f"item-{number}"]} for number in range(2000)]
    return json.dumps(sorted(orders, key=lambda order: order["id"]), indent=1)


def main():
    for _ in range(60):
        fibonacci(24)
        encode_orders()


main()
