#!/usr/bin/env bash
# Prints the version. Its one source is Cargo.toml, and `make docs` copies it into the chart.
set -euo pipefail
cd "$(dirname "$0")/../.."
sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q;}' Cargo.toml
