# Works once the repository is public on GitHub. A tag v1.2.3 makes a release: archives and Debian packages for two machines, an archive for macOS, the chart, checksums, a signature
# of the checksums, the image. To verify what was downloaded:
#   sha256sum --check --ignore-missing SHA256SUMS
#   cosign verify-blob --bundle SHA256SUMS.sigstore.json --certificate-oidc-issuer https://token.actions.githubusercontent.com \
#     --certificate-identity-regexp '^https://github.com/.*/\.github/workflows/release\.yaml@refs/tags/v' SHA256SUMS
name: release
on:
  push: {tags: ["v[0-9]+.[0-9]+.[0-9]+*"]}
permissions: {contents: read}
env: {CARGO_TERM_COLOR: always}
jobs:
  binary:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, arch: amd64}
          - {runner: ubuntu-24.04-arm, arch: arm64}
    runs-on: ${{ matrix.runner }}
    # The runner's own glibc is too new. build.sh checks that the binary runs on 2.35.
    container: rust:1.100-bookworm
    env: {CARGO_TARGET_DIR: /tmp/target}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with: {node-version: "26"}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/release/build.sh dist "$GITHUB_REF_NAME"
      - name: The vector instructions of this architecture write the same frames
        run: cargo test --release --locked -p flamelake-pprof
      - uses: actions/upload-artifact@v7
        with: {name: "binary-${{ matrix.arch }}", path: dist, if-no-files-found: error}
  macos:
    runs-on: macos-15
    # A failure on macOS does not hold back the release for Linux.
    continue-on-error: true
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - run: brew install protobuf gnu-tar
      - run: make server
      - run: scripts/release/package.sh dist
      - name: The program in the archive starts
        run: tar -xzf dist/*.tar.gz -C "$RUNNER_TEMP" && "$RUNNER_TEMP/flamelake-arm64/flamelake" --help
      - uses: actions/upload-artifact@v7
        with: {name: binary-darwin-arm64, path: dist, if-no-files-found: error}
  image:
    needs: binary
    uses: ./.github/workflows/image.yaml
    permissions: {contents: read, packages: write, id-token: write}
    with: {version: "${{ github.ref_name }}"}
  release:
    needs: [binary, macos, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: {contents: write, id-token: write}
    steps:
      - uses: actions/checkout@v6
      - uses: azure/setup-helm@v5
      - uses: actions/download-artifact@v8
        # The build of the image uploads a record too, which this action cannot unpack.
        with: {pattern: "binary-*", path: assets, merge-multiple: true}
      - run: scripts/release/assemble.sh assets > notes.md
      - uses: sigstore/cosign-installer@v3
      - run: cd assets && cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.md assets/*
