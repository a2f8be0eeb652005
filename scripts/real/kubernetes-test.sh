#!/usr/bin/env bash
# Installs the chart on a real Kubernetes node (scripts/lib/kube-node.sh), and runs the scenarios of kubernetes/installations.py.
# Arguments, or the variable SCENARIOS, select scenarios: manual, upgrade, rollback, single, trial, cluster, profiler, deaths, teams, strangers, policy,
# mtls, autoscaling.
# FLAMELAKE_BIN: the server, which goes into the image. FLAMELAKE_PREVIOUS: the server of the last release, which is otherwise built.
set -euo pipefail
cd "$(dirname "$0")/../.."
read -ra chosen <<< "${SCENARIOS:-}"
[ $# -gt 0 ] || set -- "${chosen[@]}"
node=scripts/lib/kube-node.sh
if ! reason="$($node check)"; then
  exec python3 scripts/lib/skips.py report machine kubernetes-test "$reason"
fi
# The commit of the last release, and the image tag that its manual uses.
previous_commit=b702b021 previous_tag=v0.8.0
# Whether the arguments select one of these scenarios.
selected=" $* "
is_selected() {
  local name
  for name in "$@"; do [[ $selected = "  " || $selected = *" $name "* ]] && return; done
}
scripts/lib/install-tools.sh prometheus
scripts/lib/install-tools.sh gateway
tools="${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}"
versitygw="$tools/versitygw"
if is_selected manual upgrade rollback trial cluster strangers policy mtls autoscaling; then
  scripts/lib/install-tools.sh s3
  [ -x "$versitygw" ] || exec python3 scripts/lib/skips.py report tool kubernetes-test "versitygw is missing, and building it requires Go"
fi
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
import_server() {
  $node image "$registry/flamelake/flamelake:$1" "\"User\": \"65532:65532\", \"Entrypoint\": [\"/usr/bin/flamelake\"], \"Labels\": {\"tag\": \"$1\"}" "$2"
}
import_server old "$named/flamelake"
import_server new "$named/flamelake"
previous="$named/previous"
charts=(helm/flamelake)
if is_selected upgrade rollback; then
  mkdir "$previous"
  git archive $previous_commit helm docs | tar -x -C "$previous"
  built="${FLAMELAKE_PREVIOUS:-$(PYTHONPATH=scripts/lib python3 -c "import releases; print(releases.build_release('$previous_commit'))")}"
  ln -s "$(realpath "$built")" "$previous/flamelake"
  import_server $previous_tag "$previous/flamelake"
  charts+=("$previous/helm/flamelake")
fi
# The tag of kubectl depends on the version of Kubernetes.
version="$($node run kubectl get node node '--output=jsonpath={.status.nodeInfo.kubeletVersion}')"
list_images() {
  $node run helm template "$1" "--kube-version=$version" --values "$1/values-trial.yaml" --values "$1/values-zones.yaml" \
    --set-json 'externalEtcd.endpoints=[]' --set storage.s3.bucketName=,storage.s3.region= \
    --set "global.imageRegistry=$registry,trial.etcd.replicaCount=3,gateway.enabled=true" | sed -n 's/^ *image: //p'
}
others="$(for chart in "${charts[@]}"; do list_images "$chart" || exit; done | sort -u)"
for image in $others; do
  case $image in
    */etcd:*) $node image "$image" '"Cmd": ["etcd"]' etcd etcdctl ;;
    */busybox:*) $node image "$image" '"Cmd": ["sh"]' busybox ;;
    */nginx-unprivileged:*) $node image "$image" '"Cmd": ["nginx"], "StopSignal": "SIGQUIT"' "$tools/../conda/nginx/sbin/nginx" busybox ;;
    */kubectl:*) $node image "$image" '"Entrypoint": ["kubectl"]' kubectl ;;
    */versitygw:*) [ ! -x "$versitygw" ] || $node image "$image" '"Entrypoint": ["versitygw"]' "$versitygw" busybox ;;
  esac
done
if is_selected profiler deaths teams; then
  scripts/lib/install-tools.sh collector
  $node image "$registry/otel/opentelemetry-collector-ebpf-profiler:0.165.0" '"Entrypoint": ["otelcol"]' "$tools/otelcol"
  $node image "$registry/acme/shop:1.4.2" '"User": "65532:65532", "Entrypoint": ["sleep", "3600"]' busybox
  CGO_ENABLED=0 go -C integration-tests/clients/collector build -buildvcs=false -o "$named/report" ./report
fi
if is_selected rollback strangers mtls; then
  $node image "$registry/acme/curl:1" '"User": "65532:65532", "Entrypoint": ["sleep", "3600"]' curl busybox
fi
if is_selected mtls; then
  cert_manager=github.com/cert-manager/cert-manager@v1.21.3
  go mod download $cert_manager
  CERT_MANAGER_CRDS="$(go env GOMODCACHE)/$cert_manager/deploy/crds"
  export CERT_MANAGER_CRDS
fi
$node run env "FLAMELAKE_BIN=$server" "REGISTRY=$registry" "REPORT=$named/report" "PREVIOUS_CHECKOUT=$previous" PREVIOUS_TAG=$previous_tag \
  PYTHONPATH=scripts/lib:scripts/drill python3 -u scripts/real/kubernetes/installations.py "$@"
