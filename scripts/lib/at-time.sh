#!/usr/bin/env bash
# Runs a command with a fake wall clock that starts at FLAMELAKE_TEST_TIME (in UTC, in any format that `date` accepts). `make test AT=…` runs each
# test this way. Child processes share the fake clock. Go programs and file timestamps still use the real one.
set -euo pipefail
library="${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}/libfaketimeMT.so.1"
[ -f "$library" ] || library=/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1
[ -f "$library" ] || { echo "libfaketime is not installed: run scripts/lib/install-tools.sh test" >&2; exit 2; }
start=$(date -u -d "$FLAMELAKE_TEST_TIME" +%s)
# Pass the offset in a file and not in the variable FAKETIME. That variable would override the files with which some tests shift the clocks of their
# servers.
clock=$(mktemp)
trap 'rm -f "$clock"' EXIT
printf '%+d\n' $((start - $(date +%s))) > "$clock"
LD_PRELOAD=$library FAKETIME_TIMESTAMP_FILE=$clock FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 "$@"
