#!/usr/bin/env bash
# Runs the tests of S3 and of clusters on versitygw, which the chart's trial and the Compose file use. `make test` runs them on MinIO, because
# versitygw must be built from source.
set -euo pipefail
cd "$(dirname "$0")/../.."
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}" PATH="$HOME/.cache/flamelake/tools-venv/bin:$PATH"
for step in runner etcd_server faketime s3; do scripts/lib/install-tools.sh "$step"; done
FLAMELAKE_TEST_S3=versitygw cargo nextest run --cargo-profile local --locked --workspace \
  --filterset 'test(/^(\w+::)?(s3|arbiter|cluster\w*|lost_ingester|single_server|tls)::|a_store_that_is_down/)'
