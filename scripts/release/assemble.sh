#!/usr/bin/env bash
# Adds the chart and the checksums to a folder of packages, and prints the notes of the release. Usage: assemble.sh FOLDER
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/release/release-notes.py "$(scripts/release/version.sh)"
helm package helm/flamelake --destination "$1" >&2
cd "$1"
sha256sum flamelake* > SHA256SUMS
