#!/usr/bin/env bash
# Installs the agents into the folder $1, and builds the shops there. It needs Go, Java, Maven, Node.js, Rust and Debian's Python.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)" folder="$1"
mkdir -p "$folder"
cp "$here/shop.js" "$here/shop.py" "$folder"

[ -e "$folder/venv/bin/flask" ] || {
  /usr/bin/python3 -m venv "$folder/venv"
  "$folder/venv/bin/pip" install --quiet flask opentelemetry-sdk pyroscope-io==2.0.1 pyroscope-otel==1.1.1 ddtrace==4.18.1
}
[ -e "$folder/node_modules/.package-lock.json" ] \
  || npm install --prefix "$folder" --ignore-scripts --no-audit --no-fund --silent dd-trace@6.24.0 @pyroscope/nodejs@0.7.2
for artifact in io.pyroscope:agent:2.9.2 com.datadoghq:dd-java-agent:1.68.1; do
  IFS=: read -r _ name version <<<"$artifact"
  [ -e "$folder/$name-$version.jar" ] || mvn --quiet --batch-mode dependency:copy "-Dartifact=$artifact" "-DoutputDirectory=$folder"
done
javac -cp "$folder/*" -d "$folder/classes" "$here/Shop.java"
(cd "$here" && go build -trimpath -o "$folder/shop-go" .)

target="${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}/clients"
cd "$here/../../../integration-tests/clients/rust"
cargo rustc --quiet --locked --bin shop --target-dir "$target" -- -C opt-level=1 -C debuginfo=1 "--remap-path-prefix=$PWD=/srv" "--remap-path-prefix=$HOME=/home"
cp "$target/debug/shop" "$folder/shop-rust"
