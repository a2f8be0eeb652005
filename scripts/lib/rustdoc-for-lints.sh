#!/usr/bin/env bash
# Cargo's RUSTDOC for `make check`. It documents each crate in an empty folder.
#
# In the common folder, rustdoc would rewrite the search index of all crates for each one, and under a lock. That takes longer than the lints.
set -euo pipefail
arguments=() common='' previous=''
scratch="$(mktemp -d)"
trap 'rm -r "$scratch"' EXIT
for argument in "$@"; do
  [ "$previous" != --crate-name ] || crate="$argument"
  [ "$previous" != -o ] || common="$argument" argument="$scratch"
  arguments+=("$argument")
  previous="$argument"
done
rustdoc "${arguments[@]}"
# Cargo documents a crate again if this page is missing.
[ -z "$common" ] || { mkdir -p "$common/$crate" && cp "$scratch/$crate/index.html" "$common/$crate/"; }
