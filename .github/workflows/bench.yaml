# Works once the repository is public on GitHub. Kernels before and after a pull request, on the same machine one after the other, as a comment
# beside it. Shared machines are noisy: a table to look at, not a gate. Only for branches of this repository: others may not comment.
name: bench
on:
  pull_request: {paths: ["crates/**", "Cargo.toml", "Cargo.lock", ".github/workflows/bench.yaml"]}
permissions: {contents: read}
concurrency: {group: "bench-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  bench:
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions: {contents: read, pull-requests: write}
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0}
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: scripts/lib/install-tools.sh build
      - name: Before
        run: |
          git checkout --quiet "${{ github.event.pull_request.base.sha }}"
          cargo bench --locked --profile release --workspace --bench '*' -- --noplot --measurement-time 2 --save-baseline before
      - name: After
        run: |
          git checkout --quiet "${{ github.event.pull_request.head.sha }}"
          cargo bench --locked --profile release --workspace --bench '*' -- --noplot --measurement-time 2 --save-baseline after
      - run: scripts/generate/criterion-table.py "$CARGO_TARGET_DIR/criterion" before after > comment.md
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: gh pr comment "${{ github.event.pull_request.number }}" --edit-last --create-if-none --body-file comment.md
