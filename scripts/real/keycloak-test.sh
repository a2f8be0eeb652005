#!/usr/bin/env bash
# Tests sign-on in a browser against a real Keycloak, which is set up with the code blocks of docs/sign-on.md (web/e2e/real/keycloak.spec.mjs).
# FLAMELAKE_BIN: the server binary. Arguments are passed to Playwright.
set -euo pipefail
cd "$(dirname "$0")/../.."
version=26.7.3
export KEYCLOAK_HOME="$HOME/.cache/flamelake/keycloak-$version"
FLAMELAKE_BIN="$(realpath -e "${FLAMELAKE_BIN:-${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}/release/flamelake}")"
export FLAMELAKE_BIN

scripts/lib/install-tools.sh keycloak "$version" "$KEYCLOAK_HOME"
cd web
exec node_modules/.bin/playwright test --config e2e/real "$@"
