# Works once the repository is public on GitHub. A tag v1.2.3 makes a release: archives and Debian packages for two machines, the chart, checksums, a signature
# of the checksums, the image. To verify what was downloaded:
#   sha256sum --check --ignore-missing SHA256SUMS
#   cosign verify-blob --bundle SHA256SUMS.sigstore.json --certificate-oidc-issuer https://token.actions.githubusercontent.com \
#     --certificate-identity-regexp '^https://github.com/.*/\.github/workflows/release\.yaml@refs/tags/v' SHA256SUMS
name: release
on:
  push: {tags: ["v[0-9]+.[0-9]+.[0-9]+*"]}
permissions: {contents: read}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  binary:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-22.04, arch: amd64}
          - {runner: ubuntu-22.04-arm, arch: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - name: The tag is the version
        run: test "v$(cargo metadata --no-deps --format-version 1 | jq --raw-output '.packages[] | select(.name == "flamelake") | .version')" = "$GITHUB_REF_NAME"
      - run: make build
      - name: The web UI of `cargo install` is that of this release
        run: scripts/release/web-snapshot.sh --check
      - run: scripts/release/package.sh dist
      - run: scripts/check/install-test.py archive deb
      - name: The vector instructions of this architecture write the same frames
        run: cargo test --release --locked -p flamelake-pprof
      - uses: actions/upload-artifact@v4
        with: {name: "binary-${{ matrix.arch }}", path: dist, if-no-files-found: error}
  image:
    uses: ./.github/workflows/image.yaml
    permissions: {contents: read, packages: write, id-token: write}
    with: {version: "${{ github.ref_name }}"}
  release:
    needs: [binary, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: {contents: write, id-token: write}
    steps:
      - uses: actions/checkout@v4
      - uses: azure/setup-helm@v4
      - uses: actions/download-artifact@v4
        with: {path: assets, merge-multiple: true}
      - name: The notes of this version are in CHANGELOG.md
        run: python3 scripts/release/release-notes.py "${GITHUB_REF_NAME#v}" > notes.md
      - run: helm package helm/flamelake --version "${GITHUB_REF_NAME#v}" --app-version "$GITHUB_REF_NAME" --destination assets
      - run: cd assets && sha256sum -- * > SHA256SUMS
      - uses: sigstore/cosign-installer@v3
      - run: cd assets && cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.md assets/*
