# Works once the repository is public on GitHub. Runs Flamelake beside real third-party software, which takes too long for every push.
# The server is built once, which takes 30 minutes on two cores. Each test of scripts/real then has a job of its own, because together they take hours.
name: nightly
on:
  schedule: [{cron: "47 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: "nightly-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  server:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    outputs: {tests: "${{ steps.list.outputs.tests }}"}
    steps:
      - uses: actions/checkout@v6
      - id: list
        run: echo "tests=$(scripts/real/run.sh --list | jq --raw-input . | jq --slurp --compact-output .)" >> "$GITHUB_OUTPUT"
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: make server
      - uses: actions/upload-artifact@v7
        with: {name: server, path: target/release/flamelake, retention-days: 1, if-no-files-found: error}
  real:
    needs: server
    strategy:
      fail-fast: false
      matrix: {test: "${{ fromJSON(needs.server.outputs.tests) }}"}
    runs-on: ubuntu-24.04
    # The longest test is `agents`, which records for 53 minutes. `upgrade` builds three earlier releases, and `versitygw` the Rust tests.
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        # The tests of upgrades build earlier releases.
        with: {fetch-depth: 0}
      - uses: ./.github/actions/toolchains
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/download-artifact@v8
        with: {name: server, path: target/release}
      - run: chmod +x target/release/flamelake
      - run: make --old-file=server tools test-real ONLY=${{ matrix.test }}
