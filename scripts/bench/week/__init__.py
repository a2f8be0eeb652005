"""The parts of bench-week.py: a company and its profiles, the requests, and a bucket that counts them."""
