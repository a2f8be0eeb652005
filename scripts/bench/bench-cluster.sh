#!/usr/bin/env bash
# Builds the server and the load generator, then measures what the way over gRPC and S3 costs (scripts/bench/bench-cluster.py).
# Usage: scripts/bench/bench-cluster.sh [SCALE], default 1.
set -euo pipefail
cd "$(dirname "$0")/../.."
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}
cargo build --release --locked --quiet --workspace --bins
exec scripts/bench/bench-cluster.py "$@"
