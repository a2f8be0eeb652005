# Works once the repository is public on GitHub. Every way of docs/install.md that needs no cluster: each installs into an empty folder, pushes a profile and
# reads it back. The image and the chart have workflows of their own.
name: install
on:
  push: {branches: [main]}
  pull_request: {paths: ["deploy/systemd/**", "deploy/debian/**", "scripts/release/package.sh", "scripts/check/install-test.py", "crates/services/web/**", ".github/workflows/install.yaml"]}
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: "install-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  install:
    strategy:
      fail-fast: false
      matrix: {runner: [ubuntu-24.04, ubuntu-24.04-arm]}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: make server
      - run: scripts/release/package.sh dist
      - run: scripts/check/install-test.py archive deb cargo
      - run: sudo scripts/check/deb-test.sh ./dist/*.deb
      - uses: actions/upload-artifact@v7
        with: {name: "packages-${{ matrix.runner }}", path: dist}
