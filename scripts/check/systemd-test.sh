#!/usr/bin/env bash
# Runs the units of deploy/systemd, with all their sandboxing, under a real systemd in a container without network. It tests a single process first,
# and then every role of a cluster. After a SIGKILL, each unit must restart by itself with the pushed data intact. It must also stop cleanly.
# FLAMELAKE_BIN: the server binary. Requires root and the tools of `scripts/lib/install-tools.sh image` and `test`. Takes two minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/lib/containers.sh
containers systemd-test curl
tools="${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}"
binary="${FLAMELAKE_BIN:-${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}/release/flamelake}"
[ -x "$binary" ] || fail "$binary is missing: run 'make build'"
scripts/lib/image-bases.sh systemd
inside() { podman exec --interactive "$name" "$@"; }
install_into() { # SOURCE TARGET
  inside sh -c "mkdir -p '$(dirname "$2")' && cat > '$2' && chmod '${3:-644}' '$2'" < "$1"
}
# "degraded" means that a unit of the base system has failed, which depends on the host's kernel.
has_booted() { [[ $(inside systemctl is-system-running) =~ ^(running|degraded)$ ]]; }
well() { inside systemctl is-active --quiet "$1" && query types; }
well_again() { [ "$(process "$1")" != "$2" ] && [ "$(process "$1")" != 0 ] && well "$1"; }
process() { inside systemctl show --property MainPID --value "$1"; }
ends_well() {
  inside systemctl stop "$1"
  [ "$(inside systemctl show --property Result --value "$1")" = success ] || fail "$1 did not stop cleanly"
}
give_up() {
  inside journalctl --no-pager --lines 30 >&2
  fail "$*"
}
# Kills a unit, waits until systemd has restarted it, and checks that a query returns the same result as before.
survives() { # UNIT SERVICE
  local before
  top_of "$2" > "$scratch/before"
  [ "$(wc -l < "$scratch/before")" -gt 1 ] || give_up "the query returned no rows"
  before="$(process "$1")"
  inside systemctl kill --signal KILL "$1"
  until_well well_again "$1" "$before" || give_up "$1 did not restart after the SIGKILL"
  top_of "$2" | diff "$scratch/before" - || give_up "the query result changed after $1 was killed"
}

podman run --detach --name "$name" --systemd always --privileged --network none localhost/flamelake-systemd >/dev/null
until_well has_booted || give_up "systemd does not start"
install_into "$binary" /usr/bin/flamelake 755
for unit in deploy/systemd/*.service; do install_into "$unit" "/etc/systemd/system/$(basename "$unit")"; done
inside systemctl daemon-reload

echo "systemd-test: flamelake.service"
install_into /dev/null /etc/flamelake/flamelake.yaml
inside systemctl start flamelake
until_well well flamelake || give_up "flamelake.service did not become ready"
[ "$(inside stat --format %u "/proc/$(process flamelake)")" != 0 ] || fail "flamelake.service runs as root"
inside flamelake ring >/dev/null || give_up "root is not an operator"
! inside runuser --user nobody -- flamelake ring >/dev/null 2>&1 || fail "another user is an operator"
push one-process
survives flamelake one-process
ends_well flamelake

echo "systemd-test: flamelake@ROLE.service, with etcd and an S3 server"
for tool in etcd versitygw; do
  [ -x "$tools/$tool" ] || { echo "systemd-test: $tool is missing (scripts/lib/install-tools.sh test, and s3): the roles are not started"; exit 0; }
  install_into "$tools/$tool" "/usr/local/bin/$tool" 755
done
inside mkdir -p /srv/etcd /srv/s3/profiles
inside systemd-run --quiet etcd --data-dir /srv/etcd --log-level=error
inside systemd-run --quiet versitygw --access flamelake --secret flamelake-secret --quiet --port 127.0.0.1:7070 posix /srv/s3
cat > "$scratch/roles.yaml" <<'YAML'
server: {http-listen-address: 127.0.0.1, http-listen-port: "${HTTP_PORT}", grpc-listen-address: 127.0.0.1, grpc-listen-port: "${GRPC_PORT}"}
ring: {instance-id: "${ROLE}", instance-addr: 127.0.0.1, etcd: {endpoints: ["127.0.0.1:2379"]}}
storage:
  backend: s3
  s3: {endpoint: "127.0.0.1:7070", bucket-name: profiles, access-key-id: flamelake, secret-access-key: "${S3_SECRET}", insecure: true, force-path-style: true}
YAML
install_into "$scratch/roles.yaml" /etc/flamelake/flamelake.yaml
echo S3_SECRET=flamelake-secret > "$scratch/secrets"
install_into "$scratch/secrets" /etc/flamelake/secrets.env 600
roles=(distributor querier ingester store-gateway compactor) port=4040 query_port=4041
for role in "${roles[@]}"; do
  printf 'ROLE=%s\nHTTP_PORT=%d\nGRPC_PORT=%d\n' "$role" "$port" $((port + 1000)) > "$scratch/role"
  install_into "$scratch/role" "/etc/flamelake/$role.env"
  inside systemctl start "flamelake@$role" || give_up "flamelake@$role does not start"
  port=$((port + 1))
done
until_well push roles || give_up "the cluster does not accept pushes"
for role in ingester querier distributor; do survives "flamelake@$role" roles; done
for role in "${roles[@]}"; do ends_well "flamelake@$role"; done
echo "systemd-test: passed"
