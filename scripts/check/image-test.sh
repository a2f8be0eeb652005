#!/usr/bin/env bash
# Builds the image of deploy/docker/Dockerfile for this machine, and runs it as a cluster would: as a non-root user, with a read-only root file system
# and no capabilities. Pushed profiles must survive a SIGKILL, and the server must shut down cleanly.
# IMAGE: test this existing image instead of building one. BUILD_ARGS: extra arguments for `buildah build`.
# Requires root and the tools of `scripts/lib/install-tools.sh image`. Takes 15 minutes, mostly for compiling.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/lib/containers.sh
containers image-test
image="${IMAGE:-localhost/flamelake-image-test}"
if [ -z "${IMAGE:-}" ]; then
  scripts/lib/image-bases.sh distroless rust node
  # shellcheck disable=SC2086
  buildah build --quiet --layers --network host ${BUILD_ARGS:-} --file deploy/docker/Dockerfile --tag "$image" . >/dev/null
fi

echo "image-test: checking the image's user and file modes"
scripts/check/image-files.sh podman "$image"

# The container has no network except loopback, so the image must be self-contained. The client is the `flamelake` command in the same container.
start() { # FLAG…
  podman run --detach --name "$name" --read-only --cap-drop ALL --security-opt no-new-privileges --network none --volume "$name:/data" "$image" "$@" >/dev/null
  until_well query types || { podman logs "$name" >&2; fail "the server did not become ready"; }
}

echo "image-test: checking a push, a query and the web UI, and that the data survives a SIGKILL"
start
push image-test
top_of image-test > "$scratch/before"
[ "$(wc -l < "$scratch/before")" -gt 1 ] || fail "the query returned no rows"
process="$(podman inspect --format '{{.State.Pid}}' "$name")"
nsenter "--net=/proc/$process/ns/net" curl --silent --fail http://127.0.0.1:4040/ > "$scratch/page"
grep -q '<script' "$scratch/page" || fail "the image does not serve the web UI"
podman kill --signal KILL "$name" >/dev/null
podman wait "$name" >/dev/null
podman rm "$name" >/dev/null
start --limits.retention_period=90d
top_of image-test | diff "$scratch/before" - || fail "the query result changed after the SIGKILL and a start with a flag"

echo "image-test: checking that the server listens on all interfaces, and is operated from inside"
process="$(podman inspect --format '{{.State.Pid}}' "$name")"
# A server that listens on 127.0.0.1 does not answer at this other address of the container.
nsenter "--net=/proc/$process/ns/net" curl --silent --fail --noproxy '*' --output /dev/null http://127.0.0.2:4040/ready || fail "the server listens only on loopback"
podman exec "$name" flamelake ring >/dev/null || fail "a command inside the container is not an operator"

echo "image-test: checking that the server shuts down cleanly"
podman stop --time 60 "$name" >/dev/null
[ "$(podman inspect --format '{{.State.ExitCode}}' "$name")" = 0 ] || fail "the server did not exit with status 0"
echo "image-test: passed, $(podman image inspect --format '{{.Size}}' "$image" | awk '{printf "%.0f MB", $1 / 1e6}')"
