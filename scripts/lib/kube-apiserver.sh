#!/usr/bin/env bash
# Builds a real kube-apiserver (Kubernetes 1.37) with Go. This takes 15 minutes on one core and about 10 GB of module and build cache.
# The binary is cached with the other tools, because it is too slow to build in every CI run. Tests that need it report a skip if it is missing.
set -euo pipefail

VERSION=1.37.2
BIN="${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}"
if [[ "$("$BIN/kube-apiserver" --version 2>/dev/null)" == *"v$VERSION"* ]]; then
  echo "kube-apiserver $VERSION is already installed"
  exit 0
fi
command -v go >/dev/null || { echo "kube-apiserver: Go is missing"; exit 1; }
SCRATCH="$(mktemp -d)"
trap 'rm -rf "$SCRATCH"' EXIT
cd "$SCRATCH"
cat > go.mod <<EOF
module kube
go 1.27
require k8s.io/kubernetes v$VERSION
EOF
# The go.mod of Kubernetes replaces its k8s.io modules with local folders. Replace them with their published versions instead.
go mod download "k8s.io/kubernetes@v$VERSION"
MODFILE="$(go env GOMODCACHE)/cache/download/k8s.io/kubernetes/@v/v$VERSION.mod"
awk -v version="v0.${VERSION#1.}" '$1 ~ /^k8s.io\// && $2 == "v0.0.0" { print "replace " $1 " => " $1 " " version }' "$MODFILE" | sort -u >> go.mod
cat > tools.go <<'EOF'
package kube

import _ "k8s.io/kubernetes/cmd/kube-apiserver/app"
EOF
go mod tidy
minor="${VERSION#1.}"
go build -trimpath -o "$BIN/kube-apiserver" \
  -ldflags "-s -w -X k8s.io/component-base/version.gitVersion=v$VERSION -X k8s.io/component-base/version.gitMajor=1 -X k8s.io/component-base/version.gitMinor=${minor%%.*}" \
  k8s.io/kubernetes/cmd/kube-apiserver
"$BIN/kube-apiserver" --version
