"""The worker in Python. ../README.md describes its run."""
import os
import random
import time

import pyroscope


def match_items() -> int:
    return sum(range(120_000))


def apply_refund() -> int:
    refunds: dict[str, int] = {}
    return refunds["order"]  # fault: crash


def main() -> None:
    tags = {"pod": os.environ["POD"], "version": os.environ["VERSION"]}
    pyroscope.configure(application_name=os.environ["SERVICE"], server_address=os.environ["SERVER"], tags=tags)
    crash_at = time.time() + random.uniform(50, 100)
    while True:
        time.sleep(0.1)
        match_items()
        if os.path.exists(os.environ["TROUBLE_FILE"]) and time.time() > crash_at:
            apply_refund()


main()
