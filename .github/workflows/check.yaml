# Works once the repository is public on GitHub; until then `.ci/run` is what runs. Every step is one that a person runs too.
# Actions are pinned by version here; pin them by commit when the repository is public and a bot can keep them fresh.
name: check
on:
  push: {branches: [main]}
  pull_request:
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: "check-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: make check
  audit:
    # Advisories change without a commit, so this may fail where the code has not changed.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: cargo install cargo-deny --locked --version 0.20.2
      - run: cargo deny check advisories
