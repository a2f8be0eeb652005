"""A program for Datadog's profiler. It works for a fifth of its time, within one span, and prints the span's id and its CPU seconds."""
import importlib
import time


def checkout() -> None:
    end = time.thread_time() + 0.1
    while time.thread_time() < end:
        # The list gives the memory profiler something to sample.
        sum(list(range(10_000)))


with importlib.import_module("ddtrace.trace").tracer.trace("request") as span:
    began = time.thread_time()
    for _ in range(20):
        checkout()
        time.sleep(0.4)
    print(span.span_id, time.thread_time() - began)
