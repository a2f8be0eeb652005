#!/usr/bin/env bash
# Runs the linters and type checkers for everything except Rust, and checks the format of the web UI.
# The linters also check tests, while the type checkers check only non-test code.
set -euo pipefail

cd "$(dirname "$0")/../.."
mapfile -t python < <(git ls-files '*.py')
mapfile -t shell < <(git ls-files '*.sh' .ci/run)
ruff check --quiet "${python[@]}"
mypy --no-error-summary
shellcheck "${shell[@]}"
"${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}/actionlint" .github/workflows/*.yaml
python3 scripts/check/words-check.py
python3 scripts/check/links-check.py
python3 scripts/release/release-notes.py --check
python3 scripts/generate/chart-schema.py --check
python3 scripts/generate/api-page.py --check

cd web
if ! command -v npm >/dev/null; then
  echo 'skipped: lints of the web UI (they need Node)'
  exit 0
fi
if [ ! -d node_modules ] || [ package-lock.json -nt node_modules/.package-lock.json ]; then
  npm ci --silent --no-progress
fi
npm run --silent check
if [ ! -d lint/node_modules ] || [ lint/package-lock.json -nt lint/node_modules/.package-lock.json ]; then
  (cd lint && npm ci --silent --no-progress)
fi
python3 ../scripts/generate/licenses.py --check
node lint/wire-types.mjs --check
lint/node_modules/.bin/prettier --check --log-level warn . || { echo 'to format the web UI, run: cd web && npm run format'; exit 1; }
lint/node_modules/.bin/eslint --config lint/eslint.config.js --max-warnings 0 .
