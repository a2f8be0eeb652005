#!/usr/bin/env bash
# Checks the format, the lints, the dependencies and the documentation of the Rust code. The arguments choose Cargo's profile.
set -euo pipefail

cd "$(dirname "$0")/../.."
cargo fmt --all --check
cargo clippy "$@" --workspace --all-targets -- -D warnings
cargo fetch --locked --quiet
cargo deny --offline --log-level error check bans licenses sources

# rustdoc needs each crate checked, which Clippy has just done. Cargo reuses that work if it sees the two variables that `cargo clippy` sets.
RUSTC_WORKSPACE_WRAPPER="$(rustc --print sysroot)/bin/clippy-driver"
export RUSTC_WORKSPACE_WRAPPER CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__
RUSTDOC="$PWD/scripts/lib/rustdoc-for-lints.sh" RUSTDOCFLAGS="-D warnings" cargo doc "$@" --workspace --no-deps --document-private-items --quiet
