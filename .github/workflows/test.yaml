# Works once the repository is public on GitHub. `make test` installs what the tests need, or they say that they skip.
name: test
on:
  push: {branches: [main]}
  pull_request:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: "test-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  test:
    strategy:
      fail-fast: false
      matrix: {runner: [ubuntu-24.04, ubuntu-24.04-arm]}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - uses: mamba-org/setup-micromamba@v3
      - uses: Swatinem/rust-cache@v2
      - uses: actions/cache@v5
        with: {path: ~/.cache/flamelake/bin, key: "tools-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('scripts/lib/install-tools.sh') }}"}
      # At night everything runs on the build that is released.
      - run: make ${{ github.event_name == 'schedule' && 'test-release' || 'test' }}
  macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - run: brew install protobuf
      - uses: Swatinem/rust-cache@v2
      # The programs that some tests use are installed only on Linux, so a skip is no failure here.
      - run: env -u CI make quick
