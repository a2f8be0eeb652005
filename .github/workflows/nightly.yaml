# Works once the repository is public on GitHub. Runs Flamelake beside real third-party software, which takes too long for every push.
name: nightly
on:
  schedule: [{cron: "47 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: "nightly-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  real:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v6
        # The test of upgrades builds the last release.
        with: {fetch-depth: 0}
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - uses: actions/setup-go@v6
        with: {go-version: "1.26"}
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "21"}
      - uses: mamba-org/setup-micromamba@v3
      - uses: Swatinem/rust-cache@v2
      - run: make test-real
