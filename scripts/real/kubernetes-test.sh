#!/usr/bin/env bash
# Installs the chart on a real Kubernetes node (scripts/lib/kube-node.sh), and runs the scenarios of kubernetes/installations.py.
# Arguments select scenarios: single, trial, cluster, profiler. FLAMELAKE_BIN: the server, which goes into the image.
set -euo pipefail
cd "$(dirname "$0")/../.."
node=scripts/lib/kube-node.sh
if ! reason="$($node check)"; then
  exec python3 scripts/lib/skips.py report machine kubernetes-test "$reason"
fi
scripts/lib/install-tools.sh s3
versitygw="${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}/versitygw"
[ -x "$versitygw" ] || exec python3 scripts/lib/skips.py report tool kubernetes-test "versitygw is missing, and building it requires Go"
server="$(PYTHONPATH=scripts/lib python3 -c 'import exercised; print(exercised.binary())')"
if $node run true 2>/dev/null; then
  echo "kubernetes-test: a node is already running: stop it with \`$node down\`" >&2
  exit 1
fi
# The image keeps the file name of a program, and the chart starts /usr/bin/flamelake. So link the binary under that name.
named="$(mktemp -d)"
ln -s "$(realpath "$server")" "$named/flamelake"
trap '$node down; rm -r "$named"' EXIT
$node up

# Import the images under a made-up registry, so that a pod which ignores global.imageRegistry fails to start. The etcd image contains conda-forge's
# etcd, regardless of its tag.
registry=mirror.invalid
for tag in old new; do
  $node image "$registry/flamelake/flamelake:$tag" \
    "\"User\": \"65532:65532\", \"Entrypoint\": [\"/usr/bin/flamelake\"], \"Labels\": {\"tag\": \"$tag\"}" "$named/flamelake"
done
others="$($node run helm template helm/flamelake --values helm/flamelake/values-trial.yaml --values helm/flamelake/values-zones.yaml \
  --set-json 'externalEtcd.endpoints=[]' --set "global.imageRegistry=$registry,trial.etcd.replicaCount=3" | sed -n 's/^ *image: //p' | sort -u)"
for image in $others; do
  case $image in
    */etcd:*) $node image "$image" '"Cmd": ["etcd"]' etcd etcdctl ;;
    */busybox:*) $node image "$image" '"Cmd": ["sh"]' busybox ;;
    */kubectl:*) $node image "$image" '"Entrypoint": ["kubectl"]' kubectl ;;
    */versitygw:*) $node image "$image" '"Entrypoint": ["versitygw"]' "$versitygw" busybox ;;
  esac
done
if [ $# = 0 ] || [[ " $* " = *" profiler "* ]]; then
  scripts/lib/install-tools.sh collector
  $node image "$registry/otel/opentelemetry-collector-ebpf-profiler:0.165.0" '"Entrypoint": ["otelcol"]' "${versitygw%/*}/otelcol"
  $node image "$registry/acme/shop:1.4.2" '"User": "65532:65532", "Entrypoint": ["sleep", "3600"]' busybox
  CGO_ENABLED=0 go -C integration-tests/clients/collector build -buildvcs=false -o "$named/report" ./report
fi
$node run env "FLAMELAKE_BIN=$server" "REGISTRY=$registry" "REPORT=$named/report" PYTHONPATH=scripts/lib:scripts/drill python3 -u scripts/real/kubernetes/installations.py "$@"
