#!/usr/bin/env bash
# Copies the built web UI to crates/services/web/page: what a build without Node puts into the binary, such as `cargo install --git`. Run it for a release, not for
# each change, because every copy stays in the history (docs/decisions.md#8-the-web-ui-of-each-release-is-in-git). With --check it only compares, as the release does.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/generate/build-web.sh
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
cp -R web/dist/. "$scratch"
rm -f "$scratch"/.gitkeep*
if [ "${1:-}" = --check ]; then
  diff --recursive --brief crates/services/web/page "$scratch" || { echo "web-snapshot: crates/services/web/page is older than its sources: run scripts/release/web-snapshot.sh"; exit 1; }
  exit 0
fi
rm -rf crates/services/web/page
mkdir crates/services/web/page
cp -R "$scratch"/. crates/services/web/page
du -sh crates/services/web/page
