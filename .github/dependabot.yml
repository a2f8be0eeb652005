# Works once the repository is public on GitHub. Compatible updates come as one pull request per ecosystem, and the others one by one.
# Run `make docs` on a pull request for crates, npm packages or the chart: the licence texts and the chart's defaults are generated.
version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule: {interval: weekly}
    groups:
      # These crates must have the same version.
      arrow: {patterns: ["arrow*", parquet]}
      grpc: {patterns: ["tonic*", "prost*", "opentelemetry*", tracing-opentelemetry]}
      crates: {update-types: [minor, patch]}
  - package-ecosystem: npm
    directories: [/web, /web/lint, /web/firefox]
    schedule: {interval: weekly}
    groups:
      npm: {update-types: [minor, patch]}
  - package-ecosystem: docker
    directory: /deploy/docker
    schedule: {interval: weekly}
    ignore:
      # The version of Rust changes in Cargo.toml, .github and the image together.
      - dependency-name: rust
  - package-ecosystem: docker-compose
    directory: /deploy/compose
    schedule: {interval: weekly}
    ignore:
      # A running etcd cannot skip a minor version, so such a step needs an upgrade note.
      - {dependency-name: coreos/etcd, update-types: ["version-update:semver-major", "version-update:semver-minor"]}
  - package-ecosystem: helm
    directory: /helm/flamelake
    schedule: {interval: weekly}
    ignore:
      - {dependency-name: "*coreos/etcd", update-types: ["version-update:semver-major", "version-update:semver-minor"]}
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/toolchains]
    schedule: {interval: weekly}
    groups:
      actions: {patterns: ["*"]}
