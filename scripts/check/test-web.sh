#!/usr/bin/env bash
# Runs the unit tests of the web UI. The integration tests (web_page.rs) run its browser tests.
set -euo pipefail

cd "$(dirname "$0")/../../web"
skip() { exec python3 ../scripts/lib/skips.py report "$1" scripts/check/test-web.sh "$2"; }
command -v npm >/dev/null || skip machine 'no npm, so the packages of the web UI are not installed (make web)'
[ -d node_modules ] || skip tool 'the packages of the web UI are not installed (make web)'
npm test --silent
