#!/usr/bin/env bash
# Replays the recorded requests of ../shared/golden against a fresh server, and compares the responses. Usage: scripts/check/golden.sh [SCENARIO…]
set -euo pipefail
cd "$(dirname "$0")/../.."
shared=${FLAMELAKE_SHARED:-../shared}
[ -d "$shared/golden" ] || exec python3 scripts/lib/skips.py report shared scripts/check/golden.sh "$shared/golden is absent"
bin=${FLAMELAKE_BIN:-${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}/release/flamelake}
data=$(mktemp -d)
read -r port rpc_port < <(python3 -c 'import socket; free = [socket.create_server(("127.0.0.1", 0)) for _ in "ab"]; print(*(each.getsockname()[1] for each in free))')
"$bin" --target=all --server.http-listen-address=127.0.0.1 --server.http-listen-port="$port" \
  --server.grpc-listen-address=127.0.0.1 --server.grpc-listen-port="$rpc_port" --storage.filesystem.dir="$data/state" \
  --auth.multitenancy-enabled=true --validation.reject-older-than=0 --validation.reject-newer-than=0 \
  --querier.max-query-lookback=0 --querier.max-query-length=0 --retention-period=0 --validation.max-profile-stacktrace-samples=16000 \
  --distributor.ingestion-rate-limit-mb=1000 --distributor.ingestion-burst-size-mb=2000 >"$data/server.log" 2>&1 &
pid=$!
trap 'kill $pid 2>/dev/null; wait $pid 2>/dev/null || true; rm -rf "$data"' EXIT
for _ in $(seq 100); do curl -sf -o /dev/null "http://127.0.0.1:$port/ready" && break; kill -0 $pid || { tail "$data/server.log"; exit 1; }; sleep .1; done
[ $# -gt 0 ] || set -- ingest-jfr ingest-pprof ingest-texts small-trees series-buckets bad-requests real-go real-large real-languages real-spans real-truncated
# Copy the scenarios without the queries that integration-tests/golden-wrong.tsv excludes. A line that excludes nothing is an error.
python3 - "$shared/golden" "$data/golden" "$@" <<'PYTHON'
import json, pathlib, sys
source, target = map(pathlib.Path, sys.argv[1:3])
wrong = [line.split("\t") for line in open("integration-tests/golden-wrong.tsv") if line.strip() and not line.startswith("#")]
unused = {(own, words) for own, words, _ in wrong if own in sys.argv[3:]}
for scenario in sys.argv[3:]:
    (target / scenario).mkdir(parents=True)
    for name in ("pushes.jsonl", "queries.jsonl"):
        with open(source / scenario / name) as rows, open(target / scenario / name, "w") as out:
            for row in rows:
                parsed = json.loads(row)
                question = parsed["path"] + json.dumps(parsed.get("request"), separators=(",", ":"))
                matches = {(own, words) for own, words, _ in wrong if name == "queries.jsonl" and own == scenario and all(word in question for word in words.split())}
                unused -= matches
                if not matches:
                    out.write(row)
if unused:
    sys.exit(f"these lines of golden-wrong.tsv match no recorded query, remove them: {sorted(unused)}")
PYTHON
python3 "$shared/golden/check.py" "http://127.0.0.1:$port" "$data/golden" "$@"
