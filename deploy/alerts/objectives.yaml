# The objectives for pushes and queries, and the alerts on their error budgets (docs/operations/monitoring.md#objectives).
# Each objective is measured twice: the servers count all requests that reach them, and the canary sees what fails on the way to them.
groups:
  - name: flamelake-objectives
    # The alerts multiply sums of rates by these 60 seconds, to get numbers of requests.
    interval: 1m
    rules:
      # The share of requests that must be good.
      - record: flamelake_objective:target:ratio
        labels: {objective: pushes}
        expr: vector(0.999)
      - record: flamelake_objective:target:ratio
        labels: {objective: queries}
        expr: vector(0.99)

      # A push is bad if it fails with a server error, or if its agent stops waiting (499).
      - record: namespace_objective_source:flamelake_requests:rate2m
        labels: {objective: pushes, source: servers}
        expr: sum by (namespace) (rate(flamelake_request_duration_seconds_count{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*"}[2m]))
      - record: namespace_objective_source:flamelake_good_requests:rate2m
        labels: {objective: pushes, source: servers}
        expr: sum by (namespace) (rate(flamelake_request_duration_seconds_count{route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|/otlp/v1development/profiles|/v1development/profiles|/opentelemetry.*", status_code!~"5..|499"}[2m]))
      # A query is bad if it fails with a server error, or takes longer than 10 s, even if it is abandoned or cancelled then.
      - record: namespace_objective_source:flamelake_requests:rate2m
        labels: {objective: queries, source: servers}
        expr: sum by (namespace) (rate(flamelake_querier_query_seconds_count{origin!="server", outcome!="blocked"}[2m]))
      - record: namespace_objective_source:flamelake_good_requests:rate2m
        labels: {objective: queries, source: servers}
        expr: sum by (namespace) (rate(flamelake_querier_query_seconds_bucket{origin!="server", outcome!~"blocked|internal|unavailable|unknown|deadline_exceeded|data_loss", le=~"10|10.0"}[2m]))
      - record: namespace_objective_source:flamelake_requests:rate2m
        labels: {objective: pushes, source: canary}
        expr: sum by (namespace) (rate(flamelake_canary_requests_total{request="push"}[2m]))
      - record: namespace_objective_source:flamelake_good_requests:rate2m
        labels: {objective: pushes, source: canary}
        expr: sum by (namespace) (rate(flamelake_canary_requests_total{request="push", outcome="served"}[2m]))
      - record: namespace_objective_source:flamelake_requests:rate2m
        labels: {objective: queries, source: canary}
        expr: sum by (namespace) (rate(flamelake_canary_requests_total{request="query"}[2m]))
      - record: namespace_objective_source:flamelake_good_requests:rate2m
        labels: {objective: queries, source: canary}
        expr: sum by (namespace) (rate(flamelake_canary_requests_total{request="query", outcome="served"}[2m]))
      - record: namespace_objective_source:flamelake_bad_requests:rate2m
        expr: |-
          clamp_min(namespace_objective_source:flamelake_requests:rate2m - namespace_objective_source:flamelake_good_requests:rate2m, 0)
            or namespace_objective_source:flamelake_requests:rate2m

      # A burn rate of 1 spends exactly the error budget.
      - record: namespace_objective_source:flamelake_budget_burn:rate3m
        expr: |-
          sum_over_time(namespace_objective_source:flamelake_bad_requests:rate2m[3m]) / sum_over_time(namespace_objective_source:flamelake_requests:rate2m[3m])
            / on (objective) group_left () (1 - flamelake_objective:target:ratio)
      - record: namespace_objective_source:flamelake_budget_burn:rate1h
        expr: |-
          sum_over_time(namespace_objective_source:flamelake_bad_requests:rate2m[1h]) / sum_over_time(namespace_objective_source:flamelake_requests:rate2m[1h])
            / on (objective) group_left () (1 - flamelake_objective:target:ratio)
      - record: namespace_objective_source:flamelake_budget_burn:rate24h
        expr: |-
          sum_over_time(namespace_objective_source:flamelake_bad_requests:rate2m[24h]) / sum_over_time(namespace_objective_source:flamelake_requests:rate2m[24h])
            / on (objective) group_left () (1 - flamelake_objective:target:ratio)
      - record: namespace_objective_source:flamelake_budget_burn:rate30d
        expr: |-
          sum_over_time(namespace_objective_source:flamelake_bad_requests:rate2m[30d]) / sum_over_time(namespace_objective_source:flamelake_requests:rate2m[30d])
            / on (objective) group_left () (1 - flamelake_objective:target:ratio)

      # The long window shows that enough of the budget is spent, and the short one that the problem still lasts. At least five requests
      # must be bad, so that a single failure in a quiet installation does not raise an alert.
      - alert: FlamelakeBudgetBurnsFast
        expr: |-
          max by (namespace, objective) (
            namespace_objective_source:flamelake_budget_burn:rate1h > 14.4
              and namespace_objective_source:flamelake_budget_burn:rate3m > 14.4
              and 60 * sum_over_time(namespace_objective_source:flamelake_bad_requests:rate2m[1h]) >= 5
          )
        labels: {severity: critical}
        annotations:
          summary: 'So many {{ $labels.objective }} are bad that the error budget of 30 days lasts about two days or less.'
          runbook_url: docs/runbooks/objectives.md#flamelakebudgetburnsfast
      - alert: FlamelakeBudgetBurnsSlowly
        expr: |-
          max by (namespace, objective) (
            namespace_objective_source:flamelake_budget_burn:rate24h > 3
              and namespace_objective_source:flamelake_budget_burn:rate3m > 3
              and 60 * sum_over_time(namespace_objective_source:flamelake_bad_requests:rate2m[24h]) >= 5
          )
        labels: {severity: warning}
        annotations:
          summary: 'So many {{ $labels.objective }} are bad that the error budget of 30 days lasts ten days or less.'
          runbook_url: docs/runbooks/objectives.md#flamelakebudgetburnsslowly
