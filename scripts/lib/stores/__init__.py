"""Runs third-party object stores on loopback, each with an empty bucket. Rust tests start them with `python3 -m stores`."""
from stores.servers import STORES, NotInstalled, running

__all__ = ["STORES", "NotInstalled", "running"]
