apiVersion: v2
name: flamelake
description: Continuous-profiling database that speaks Grafana Pyroscope's public API
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.25.0-0"
keywords: [profiling, continuous-profiling, pyroscope, pprof, flamegraph, observability]
annotations:
  artifacthub.io/license: Apache-2.0
