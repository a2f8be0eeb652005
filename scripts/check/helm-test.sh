#!/usr/bin/env bash
# Tests the chart, the alerts, the dashboards and the documentation's links. It installs the tools that it needs, and prints a message for each test
# that it skips because a tool is unavailable.
# With CHART_PODS=1, it also runs the chart's pods as local processes and restarts them one by one under load, which takes 40 s more.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/lib/install-tools.sh chart
export PATH="${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}:$PATH"
python="${FLAMELAKE_HELM_VENV:-$HOME/.cache/flamelake/helm-venv}/bin/python"
[ -n "${FLAMELAKE_BIN:-}" ] || export FLAMELAKE_BIN="${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}/release/flamelake"
failed=0
if command -v helm >/dev/null && "$python" -c 'import kubernetes_validate, yaml' 2>/dev/null; then
  "$python" helm/tests/chart.py || failed=1
else
  echo "helm-test: helm or kubernetes-validate is missing, the chart is not tested"
fi
"$python" helm/tests/apiserver.py || failed=1
python3 scripts/generate/dashboards.py --check || failed=1
python3 scripts/check/links-check.py || failed=1
if [ ! -x "$FLAMELAKE_BIN" ]; then
  echo "helm-test: $FLAMELAKE_BIN is missing, alerts, dashboards and runbooks are not tested against a server"
else
  python3 scripts/check/runbooks-check.py || failed=1
  python3 scripts/check/docs-check.py || failed=1
  python3 scripts/generate/metrics-page.py --check || failed=1
  bin="${FLAMELAKE_TOOLS:-$HOME/.cache/flamelake/bin}"
  if command -v helm >/dev/null && [ -x "$bin/../conda/nginx/bin/nginx" ]; then
    "$python" helm/tests/gateway_limits.py || failed=1
  else
    echo "helm-test: helm or nginx is missing (scripts/lib/install-tools.sh chart): the limits of the gateway are not tested"
  fi
  if [ -n "${CHART_PODS:-}" ]; then
    if command -v helm >/dev/null && [ -x "$bin/etcd" ] && [ -x "$bin/versitygw" ]; then
      "$python" helm/tests/pods.py || failed=1
      if [ -x "$bin/../conda/nginx/bin/nginx" ] && [ -x "$bin/grpcurl" ]; then
        "$python" helm/tests/gateway.py || failed=1
      else
        echo "helm-test: nginx or grpcurl is missing (scripts/lib/install-tools.sh gateway, and test): the gateway is not tested"
      fi
      [ "$(id -u)" != 0 ] || "$python" helm/tests/pods.py --ipv6 || failed=1
    else
      echo "helm-test: etcd or versitygw is missing (scripts/lib/install-tools.sh test, and s3): the chart is not started"
    fi
  fi
  if command -v promtool >/dev/null && command -v prometheus >/dev/null; then
    "$python" scripts/check/alerts-check.py || failed=1
    python3 scripts/check/dashboards-check.py || failed=1
  else
    echo "helm-test: promtool is missing, alerts and dashboards are not tested"
  fi
fi
exit $failed
