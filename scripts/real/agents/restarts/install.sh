#!/usr/bin/env bash
# Builds the workers in the folder $1, with their agents. It needs Go, Node.js and Debian's Python.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)" folder="$1/restarts"
mkdir -p "$folder"
cp "$here/worker.js" "$here/worker.py" "$folder"

(cd "$here" && go build -trimpath -buildvcs=false -o "$folder/worker-go" .)
npm install --prefix "$folder" --ignore-scripts --no-audit --no-fund --silent dd-trace@6.24.0
/usr/bin/python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" install --quiet pyroscope-io==2.0.1
