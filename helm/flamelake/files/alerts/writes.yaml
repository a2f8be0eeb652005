# Alerts on writes. Each has a section of the same name in docs/runbooks, and test cases in tests/cases.yaml (scripts/check/alerts-check.py).
# An `unless` over two minutes stops an alert as soon as requests go well again. Without requests, the longer range decides.
groups:
  - name: flamelake-writes
    rules:
      - alert: FlamelakeFlushFailing
        expr: flamelake_ingester_flush_failing_tenants > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: 'An ingester cannot write blocks{{ with $labels.tenant }} of tenant {{ . }}{{ end }}: its memory and its log fill up until pushes are refused.'
          runbook_url: docs/runbooks/pushes.md#flamelakeflushfailing
      - alert: FlamelakeRowsOld
        expr: flamelake_ingester_oldest_unflushed_seconds > 3600
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'Rows have been waiting for an hour to be written to a block. Normally this takes 15 minutes.'
          runbook_url: docs/runbooks/pushes.md#flamelakerowsold
      - alert: FlamelakeHeadFilling
        expr: flamelake_ingester_head_bytes / flamelake_ingester_head_bytes_max > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The memory for recent rows of an ingester is more than 80 % full.'
          runbook_url: docs/runbooks/pushes.md#flamelakeheadfilling
      - alert: FlamelakeHeadFull
        expr: increase(flamelake_ingester_head_full_total[2m]) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Pushes are refused because the memory for recent rows of an ingester is full.'
          runbook_url: docs/runbooks/pushes.md#flamelakeheadfull
      - alert: FlamelakeLogUncovered
        expr: flamelake_journal_uncovered_bytes / flamelake_journal_uncovered_bytes_max > 0.75
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The part of an ingester's log that is not in blocks yet is close to its limit (log.bytes-max)."
          runbook_url: docs/runbooks/pushes.md#flamelakeloguncovered
      - alert: FlamelakeLogSlow
        expr: |-
          histogram_quantile(0.99, sum by (namespace, le) (rate(flamelake_journal_append_seconds_bucket[5m]))) > 1.5
            unless histogram_quantile(0.99, sum by (namespace, le) (rate(flamelake_journal_append_seconds_bucket[2m]))) <= 1.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Writing pushes to the log takes longer than 1.5 s.'
          runbook_url: docs/runbooks/pushes.md#flamelakelogslow
      - alert: FlamelakeLogDamaged
        expr: flamelake_journal_damaged_records_total + flamelake_ingester_log_damage_total + flamelake_ingester_damaged_frames_total > 0
        labels: {severity: critical}
        annotations:
          summary: 'Acknowledged profiles in a log cannot be read.'
          runbook_url: docs/runbooks/pushes.md#flamelakelogdamaged
