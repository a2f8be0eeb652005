# Works once the repository is public on GitHub. The documentation as its readers use it: every command is run, the README's five minutes from a
# clean clone that really builds the server, keys and links are looked up, and the site is built.
name: docs
on:
  push: {branches: [main]}
  pull_request: {paths: ["**.md", "docs/**", "book.toml", "scripts/check/docs-check.py", "scripts/check/receivers-check.py", "scripts/check/runbooks-check.py", ".github/workflows/docs.yaml"]}
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: "docs-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: make build && scripts/lib/install-tools.sh test && scripts/lib/install-tools.sh s3 && scripts/lib/install-tools.sh recipes
      # As root, for a network of its own in which port 4040 is free.
      - run: sudo --preserve-env env "PATH=$PATH" DOCS_BUILD=1 FLAMELAKE_BIN="$(make -s print-bin)/flamelake" python3 scripts/check/docs-check.py
      - run: scripts/lib/install-tools.sh chart && scripts/lib/install-tools.sh alertmanager
      - run: sudo --preserve-env env "PATH=$PATH" FLAMELAKE_BIN="$(make -s print-bin)/flamelake" ~/.cache/flamelake/helm-venv/bin/python scripts/check/receivers-check.py
      - run: FLAMELAKE_BIN="$(make -s print-bin)/flamelake" python3 scripts/check/runbooks-check.py
      - run: python3 scripts/check/links-check.py
      - run: make book
