#!/usr/bin/env bash
# Builds the web UI (web/dist) if any source file is newer than the last build.
# With the argument `try`, a failure (such as missing Node or no registry) is reported but is not an error. The server then shows build instructions
# at `/`.
set -uo pipefail

cd "$(dirname "$0")/../../web" || exit 1
say() { printf 'web: %s\n' "$*"; }
give_up() {
  say "$*"
  [ "$mode" = try ] && exit 0 || exit 1
}
mode="${1:-}"

sources=(index.html vite.config.ts tsconfig.json package.json package-lock.json src public scripts)
if [ -f dist/index.html ] && [ -z "$(find "${sources[@]}" -newer dist/index.html -type f)" ]; then exit 0; fi
command -v npm >/dev/null || give_up "Node is not installed, so the web UI is not built (it requires Node 26: https://nodejs.org)"
if [ ! -d node_modules ] || [ package-lock.json -nt node_modules/.package-lock.json ]; then
  say "installing the web UI's build dependencies (npm ci)"
  npm ci --silent --no-progress || give_up "npm ci failed, so the web UI is not built"
fi
say "building the web UI"
npm run --silent build || give_up "the build of the web UI failed"
