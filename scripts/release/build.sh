#!/usr/bin/env bash
# Builds and tests the archive and the Debian package of a release. Usage: build.sh FOLDER TAG
set -euo pipefail
cd "$(dirname "$0")/../.."
[ "$2" = "v$(scripts/release/version.sh)" ] || { echo "build: the tag $2 is not the version in Cargo.toml"; exit 1; }
scripts/release/release-notes.py "${2#v}" >/dev/null
scripts/release/web-snapshot.sh --check
make server
scripts/release/package.sh "$1"
libc="$(dpkg-deb --field "$1"/*.deb Depends | grep -oE '2\.[0-9]+')"
dpkg --compare-versions "$libc" le 2.35 || { echo "build: the binary needs glibc $libc, not 2.35: build on Debian 12"; exit 1; }
PACKAGES="$1" scripts/check/install-test.py archive deb
