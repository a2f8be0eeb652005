#!/usr/bin/env bash
# Runs short commands, as a health check or a batch job does. Arguments: how often, and the seconds between two rounds.
for ((round = 0; round < $1; round++)); do
  grep -v '^#' /app/checkout.py | sort | sha256sum > /dev/null
  sleep "$2"
done
