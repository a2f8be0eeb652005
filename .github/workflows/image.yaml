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
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions: {contents: read, packages: write, id-token: write}
    env: {IMAGE: "ghcr.io/${{ github.repository }}"}
    steps:
      - uses: actions/checkout@v6
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with: {registry: ghcr.io, username: "${{ github.actor }}", password: "${{ secrets.GITHUB_TOKEN }}"}
      - id: names
        # v1.2.3 as the release is called, 1.2.3 as the chart of a checkout asks for it.
        env: {VERSION: "${{ inputs.version || 'main' }}"}
        run: echo "tags=$IMAGE:$VERSION,$IMAGE:${VERSION#v}" >> "$GITHUB_OUTPUT"
      - id: build
        uses: docker/build-push-action@v7
        with:
          context: .
          file: deploy/docker/Dockerfile
          platforms: linux/amd64,linux/arm64
          push: true
          sbom: true
          provenance: mode=max
          tags: ${{ steps.names.outputs.tags }}
          cache-from: type=gha
          cache-to: type=gha,mode=max
      - run: scripts/check/image-files.sh docker "$IMAGE@${{ steps.build.outputs.digest }}"
      - run: docker run --rm --read-only --cap-drop ALL --security-opt no-new-privileges "$IMAGE@${{ steps.build.outputs.digest }}" --version
      - uses: sigstore/cosign-installer@v3
      - run: cosign sign --yes "$IMAGE@${{ steps.build.outputs.digest }}"
