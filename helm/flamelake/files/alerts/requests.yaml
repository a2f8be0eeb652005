# Alerts on requests. Each has a section of the same name in docs/runbooks, and test cases in tests/cases.yaml (scripts/check/alerts-check.py).
# An `unless` over two minutes stops an alert as soon as requests go well again. Without requests, the longer range decides.
groups:
  - name: flamelake-requests
    rules:
      - alert: FlamelakeDown
        expr: up{job=~"(.*/)?flamelake"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A Flamelake process does not answer when Prometheus scrapes it.'
          runbook_url: docs/runbooks/processes.md#flamelakedown
      - alert: FlamelakeCanaryFailing
        expr: max by (namespace, age) (flamelake_canary_failing) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'The canary cannot push its test profiles, or does not find them again.'
          runbook_url: docs/runbooks/processes.md#flamelakecanaryfailing
      - alert: FlamelakePushErrors
        expr: |-
          sum by (namespace) (rate(flamelake_request_duration_seconds_count{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*", status_code=~"5.."}[5m]))
            / sum by (namespace) (rate(flamelake_request_duration_seconds_count{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*"}[5m])) > 0.01
            unless sum by (namespace) (rate(flamelake_request_duration_seconds_count{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*", status_code=~"5.."}[2m]))
            / sum by (namespace) (rate(flamelake_request_duration_seconds_count{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*"}[2m])) <= 0.01
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'More than 1 % of pushes fail with a server error. Profiles are lost when agents stop retrying.'
          runbook_url: docs/runbooks/pushes.md#flamelakepusherrors
      - alert: FlamelakePushSlow
        expr: |-
          histogram_quantile(0.99, sum by (namespace, le) (rate(flamelake_request_duration_seconds_bucket{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*"}[5m]))) > 2.5
            unless histogram_quantile(0.99, sum by (namespace, le) (rate(flamelake_request_duration_seconds_bucket{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*"}[2m]))) <= 2.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'One push in a hundred takes longer than 2.5 s.'
          runbook_url: docs/runbooks/pushes.md#flamelakepushslow
      - alert: FlamelakeNoPushes
        expr: |-
          sum by (namespace) (rate(flamelake_distributor_received_profiles_total[10m])) == 0
            and sum by (namespace) (rate(flamelake_distributor_received_profiles_total[1h] offset 1h)) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Profiles arrived an hour ago, and none arrive now.'
          runbook_url: docs/runbooks/pushes.md#flamelakenopushes
      - alert: FlamelakeQueryErrors
        expr: |-
          sum by (namespace, origin) (rate(flamelake_querier_query_seconds_count{outcome=~"internal|unavailable|unknown|deadline_exceeded|data_loss"}[5m]))
            / sum by (namespace, origin) (rate(flamelake_querier_query_seconds_count[5m])) > 0.01
            unless sum by (namespace, origin) (rate(flamelake_querier_query_seconds_count{outcome=~"internal|unavailable|unknown|deadline_exceeded|data_loss"}[2m]))
            / sum by (namespace, origin) (rate(flamelake_querier_query_seconds_count[2m])) <= 0.01
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'More than 1 % of queries fail with a server error.'
          runbook_url: docs/runbooks/queries.md#flamelakequeryerrors
      - alert: FlamelakeQuerySlow
        expr: |-
          histogram_quantile(0.99, sum by (namespace, le) (rate(flamelake_querier_query_seconds_bucket{origin!="server"}[5m]))) > 30
            unless histogram_quantile(0.99, sum by (namespace, le) (rate(flamelake_querier_query_seconds_bucket{origin!="server"}[2m]))) <= 30
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred of the clients' queries takes longer than 30 s."
          runbook_url: docs/runbooks/queries.md#flamelakequeryslow
      - alert: FlamelakeQueriesRefused
        expr: |-
          sum by (namespace) (rate(flamelake_querier_query_seconds_count{outcome="resource_exhausted"}[5m])) > 0
            unless sum by (namespace) (rate(flamelake_querier_query_seconds_count{outcome="resource_exhausted"}[2m]))
            / sum by (namespace) (rate(flamelake_querier_query_seconds_count[2m])) == 0
        for: 7m
        labels: {severity: warning}
        annotations:
          summary: 'Queries are refused because the queue is full or a query is too large.'
          runbook_url: docs/runbooks/queries.md#flamelakequeriesrefused
      - alert: FlamelakePartialAnswers
        expr: sum by (namespace) (increase(flamelake_querier_partial_answers_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Query results leave out data that is damaged or cannot be reached.'
          runbook_url: docs/runbooks/queries.md#flamelakepartialanswers
      - alert: FlamelakeDiscarding
        expr: |-
          sum by (namespace, tenant, reason) (rate(flamelake_discarded_profiles_total{reason!="server_failure"}[15m]))
            / ignoring (reason) group_left sum by (namespace, tenant) (rate(flamelake_distributor_received_profiles_total[15m])) > 0.1
            unless sum by (namespace, tenant, reason) (rate(flamelake_discarded_profiles_total{reason!="server_failure"}[2m]))
            / ignoring (reason) group_left sum by (namespace, tenant) (rate(flamelake_distributor_received_profiles_total[2m])) <= 0.1
        for: 30m
        labels: {severity: info}
        annotations:
          summary: 'More than a tenth of the profiles of tenant {{ $labels.tenant }} is refused by a rule or a limit.'
          runbook_url: docs/runbooks/pushes.md#flamelakediscarding
      - alert: FlamelakeChecksLate
        expr: max by (namespace) (flamelake_findings_incidents_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The check for incidents is more than five minutes behind, so new incidents are reported late.'
          runbook_url: docs/runbooks/queries.md#flamelakecheckslate
      - alert: FlamelakeRulesLate
        # What is older than recording-rules.catch-up, an hour, is not made up for.
        expr: max by (namespace) (flamelake_rules_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Samples of recording rules have been waiting for 15 minutes. After an hour they are lost.'
          runbook_url: docs/runbooks/queries.md#flamelakeruleslate
      - alert: FlamelakeRulesDropped
        expr: |-
          sum by (namespace) (increase(flamelake_rules_samples_total{outcome="refused"}[15m])) > 0
            or sum by (namespace) (increase(flamelake_rules_skipped_windows_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Samples of recording rules are lost: the receiver refuses them, or they became too old.'
          runbook_url: docs/runbooks/queries.md#flamelakerulesdropped
      - alert: FlamelakePanics
        expr: increase(flamelake_panics_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A request handler panicked. This is a bug in Flamelake.'
          runbook_url: docs/runbooks/processes.md#flamelakepanics
