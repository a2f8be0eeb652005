# Works once the repository is public on GitHub. The chart, the alerts, the dashboards, the runbooks' commands and the documentation's links,
# tried on a real server and a real Prometheus; then the chart on a real cluster.
name: chart
on:
  push: {branches: [main]}
  pull_request: {paths: ["helm/**", "deploy/**", "docs/**", "scripts/**", ".github/workflows/chart.yaml"]}
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: "chart-${{ github.ref }}", cancel-in-progress: true}
env: {CARGO_TERM_COLOR: always, CARGO_TARGET_DIR: "${{ github.workspace }}/target"}
jobs:
  chart:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: make chart-test
  kind:
    # What scripts/real/kubernetes-test.sh cannot do: the real images, and cgroup v2.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix: {values: [values.yaml, values-trial.yaml]}
    steps:
      - uses: actions/checkout@v6
      - uses: azure/setup-helm@v5
      - uses: helm/kind-action@v1
        with: {cluster_name: flamelake}
      - run: docker build --file deploy/docker/Dockerfile --tag "ghcr.io/flamelake/flamelake:$(scripts/release/version.sh)" .
      - run: kind load docker-image "ghcr.io/flamelake/flamelake:$(scripts/release/version.sh)" --name flamelake
      - run: helm install flamelake helm/flamelake --values "helm/flamelake/${{ matrix.values }}" --wait --timeout 10m
      - run: helm test flamelake --timeout 5m
      - run: helm upgrade flamelake helm/flamelake --values "helm/flamelake/${{ matrix.values }}" --set flamelake.log.level=debug --wait --timeout 15m
      - run: helm test flamelake --timeout 5m
      - if: failure()
        run: kubectl get all,events; kubectl logs --selector app.kubernetes.io/name=flamelake --all-containers --prefix --tail=50
