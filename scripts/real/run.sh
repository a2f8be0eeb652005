#!/usr/bin/env bash
# Runs every executable scripts/real/NAME-test.*, one after the other and also after a failure. Fails if one of them failed.
# Arguments select tests by NAME, and --list prints all names. FLAMELAKE_BIN: the server. Each test installs what it needs, and can be run alone.
set -euo pipefail
cd "$(dirname "$0")/../.."
if [ "${1:-}" = --list ]; then
  find scripts/real -maxdepth 1 -type f -executable -name '*-test.*' -printf '%f\n' | sed 's/-test\..*//' | sort
  exit
fi
export FLAMELAKE_BIN="${FLAMELAKE_BIN:-${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}/release/flamelake}"
[ -x "$FLAMELAKE_BIN" ] || { echo "test-real: $FLAMELAKE_BIN is missing: run \`make server\`" >&2; exit 2; }

[ $# -gt 0 ] || set -- '*'
tests=()
for name in "$@"; do
  mapfile -t found < <(find scripts/real -maxdepth 1 -type f -executable -name "$name-test.*" | sort)
  [ ${#found[@]} -gt 0 ] || { echo "test-real: no executable matches scripts/real/$name-test.*" >&2; exit 2; }
  tests+=("${found[@]}")
done

failed=0 lines=()
for test in "${tests[@]}"; do
  echo "== $test"
  began=$SECONDS result=ok
  "$test" || { result=FAILED failed=1; }
  lines+=("$(printf '%-6s %5d s  %s' $result $((SECONDS - began)) "$test")")
done
echo
printf '%s\n' "${lines[@]}"
exit $failed
