# Works once the repository is public on GitHub. One image for every role, for amd64 and arm64, with an SBOM and where it came from, signed
# without a key (the workflow's own identity). Called by the release too.
name: image
on:
  push: {branches: [main]}
  workflow_call:
    inputs:
      version: {type: string, required: true}
permissions: {contents: read}
jobs:
  # Each architecture is built and tried on a machine of its own, because compiling under emulation takes many hours.
  build:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, arch: amd64}
          - {runner: ubuntu-24.04-arm, arch: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    permissions: {contents: read, packages: write}
    steps:
      # The name of an image must be in lower case, unlike that of a repository.
      - run: echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"
      - uses: actions/checkout@v6
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with: {registry: ghcr.io, username: "${{ github.actor }}", password: "${{ secrets.GITHUB_TOKEN }}"}
      - id: build
        uses: docker/build-push-action@v7
        with:
          context: .
          file: deploy/docker/Dockerfile
          platforms: linux/${{ matrix.arch }}
          outputs: type=image,name=${{ env.IMAGE }},push-by-digest=true,name-canonical=true,push=true
          sbom: true
          provenance: mode=max
          cache-from: type=gha,scope=${{ matrix.arch }}
          cache-to: type=gha,scope=${{ matrix.arch }},mode=max
      - run: scripts/check/image-files.sh docker "$IMAGE@${{ steps.build.outputs.digest }}"
      - run: docker run --rm --read-only --cap-drop ALL --security-opt no-new-privileges "$IMAGE@${{ steps.build.outputs.digest }}" --version
      - run: echo "$IMAGE@${{ steps.build.outputs.digest }}" > "${{ matrix.arch }}.digest"
      - uses: actions/upload-artifact@v7
        with: {name: "digest-${{ matrix.arch }}", path: "${{ matrix.arch }}.digest", if-no-files-found: error, retention-days: 1}
  # The tags appear only after both images have passed.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: {packages: write, id-token: write}
    env: {VERSION: "${{ inputs.version || 'main' }}"}
    steps:
      - run: echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"
      - uses: actions/download-artifact@v8
        with: {pattern: "digest-*", merge-multiple: true}
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with: {registry: ghcr.io, username: "${{ github.actor }}", password: "${{ secrets.GITHUB_TOKEN }}"}
      # v1.2.3 as the release is called, 1.2.3 as the chart of a checkout asks for it.
      - run: docker buildx imagetools create --tag "$IMAGE:$VERSION" --tag "$IMAGE:${VERSION#v}" "$(cat amd64.digest)" "$(cat arm64.digest)"
      - uses: sigstore/cosign-installer@v3
      - run: |
          digest="$(docker buildx imagetools inspect "$IMAGE:$VERSION" --format '{{json .Manifest}}' | jq --raw-output --exit-status .digest)"
          cosign sign --yes "$IMAGE@$digest"
