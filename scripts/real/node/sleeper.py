"""A program that mostly sleeps. Its arguments are the mean seconds of a sleep, and the CPU seconds of the work between two sleeps."""
import random
import sys
import time


def work(seconds: float) -> None:
    end = time.thread_time() + seconds
    while time.thread_time() < end:
        sum(range(2000))


while True:
    time.sleep(float(sys.argv[1]) * random.uniform(0.9, 1.1))
    work(float(sys.argv[2]))
